import {
  askRecord,
  inTime,
  type RecordedCluster,
  type RecordRequest,
  type SetTimer,
  USUAL_FOUNDERS,
} from '../../../shared/api/clusters/deployment_record.ts';
import { MemberSearch } from '../../../shared/api/clusters/member_search.ts';
import { roleOf } from '../../../shared/api/clusters/objects.ts';
import { objectsIn, readPlacement } from '../../../shared/api/placement/jurisdiction.ts';
import { nameInUrl, namesInUrls } from '../../../shared/api/placement/peer_url.ts';
import { limits } from '../../../shared/config.ts';
import { EnvReader } from '../../../shared/lib/env_reader.ts';
import { parsePairs } from '../../../shared/lib/pairs.ts';
import type { ClusterIdentity } from '../../member/identity.ts';
import { recordedClusterId } from '../../member/membership/readmission.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { memberConfig, type Peer } from '../../settings/member_config.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import { jurisdictionOf } from './cluster_variables.ts';

/** The row of a member with the list and the members for which the record is up to date. */
const LISTED_ROW = 'listed';
/** The row of an object without a cluster that names the members which it has found. */
const OTHERS_ROW = 'others';

/** A record of 0.5.0 lacks the members that were added, and the manual gives them these names. */
const USUAL_ADDITIONS = ['m2', 'm3'];

interface Platform {
  readonly sql: Sql;
  readonly schedule: SetTimer;
}

/** The founders, with this object; or else the members to which it leaves the cluster. */
export interface Decision {
  readonly founds: boolean;
  readonly members: readonly string[];
}

/** The members that the variables name; null unless all are objects of this deployment. */
function listedIn(bindings: MemberBindings): readonly string[] | null {
  const { ETCD_NAME: only, ETCD_INITIAL_CLUSTER: list } = bindings;
  if (!list) return bindings.ETCD_INITIAL_ADVERTISE_PEER_URLS ? null : [only || 'default'];
  const pairs = parsePairs(list);
  return pairs?.every(([name, url]) => nameInUrl(url) === name) ? pairs.map(([it]) => it) : null;
}

/**
 * While any member has the data of the default cluster, no object founds another (M7). In etcd an
 * operator says which start is the first. Here a new name in ETCD_INITIAL_CLUSTER, an added member
 * and one that has lost its database are all objects without rows. So:
 *
 * 1. Each member is on the record of the deployment before it has data, and stays there.
 * 2. An object founds only when each one on record or in the list has said that it has no data.
 *
 * Members also report each other, which completes a record that an earlier release has left.
 */
export class Founding {
  readonly #name: string;
  readonly #bindings: MemberBindings;
  readonly #sql: Sql;
  readonly #setTimer: SetTimer;
  readonly #cluster: string;
  readonly #member: string;
  /** Empty for the directory of named clusters. */
  readonly #listed: readonly string[];
  /** The last reply of the record. */
  #recorded: RecordedCluster | undefined;
  /** What {@link LISTED_ROW} says, or will say when the record has replied. */
  #reported: string | null;

  /** Null if the record has nothing to do with this object. */
  static of(name: string, bindings: MemberBindings, platform: Platform): Founding | null {
    const { kind } = roleOf(name);
    const listed = kind === 'member' ? listedIn(bindings) : kind === 'directory' ? [] : null;
    return listed && new Founding(name, bindings, platform, listed);
  }

  private constructor(
    name: string,
    bindings: MemberBindings,
    platform: Platform,
    listed: readonly string[],
  ) {
    const slash = name.lastIndexOf(listed.length === 0 ? '/clusters/' : '/');
    this.#name = name;
    this.#bindings = bindings;
    this.#sql = platform.sql;
    this.#setTimer = platform.schedule;
    this.#cluster = name.slice(0, slash);
    this.#member = name.slice(slash + 1);
    this.#listed = listed;
    this.#reported = this.#read((meta) => meta.text(LISTED_ROW));
  }

  /** Whether the variables bring gateways to this object. */
  get isListed(): boolean {
    return this.#listed.includes(this.#member);
  }

  /** Whether the object must find out if the cluster has begun, before it starts. */
  get isUndecided(): boolean {
    if (this.#listed.length === 0 || this.#bindings.ETCD_NAME) return false;
    // Only a member that runs writes a second list into the row.
    if (this.#reported?.includes(' ')) return false;
    return !this.#read((meta) => meta.number('joined') ?? recordedClusterId(meta));
  }

  /** The members that an earlier instance has found, so that no gateway waits for the record. */
  get others(): readonly string[] | null {
    return this.#read((meta) => meta.text(OTHERS_ROW))?.split(',') ?? null;
  }

  /** The members of a cluster that has begun without this object, or null. @throws Error */
  async findOthers(): Promise<readonly string[] | null> {
    const { founds, members } = await this.#find();
    return founds ? null : members;
  }

  /**
   * @returns null if the variables are invalid, which the start reports
   * @throws Error if an object that may have data does not respond
   */
  async decide(): Promise<Decision | null> {
    try {
      memberConfig(this.#name, this.#bindings);
    } catch {
      return null;
    }
    const decision = await this.#find();
    const { founds, members } = decision;
    if (!founds) return decision;
    if (this.#recorded?.founders[0]) {
      await this.#add('join', members);
      return decision;
    }
    // Of several objects that have found nothing, the first to reach the record decides.
    await this.#ask({ kind: 'found', cluster: this.#cluster, founders: members });
    return this.#among(this.#recorded?.founders[0] ?? members);
  }

  /** @throws Error */
  async enrol({ members }: ClusterIdentity): Promise<void> {
    await this.#add('join', namesInUrls(members));
  }

  /** Tells the record of the members. After a failure, the next change or start repeats it. */
  async report(identity: ClusterIdentity, members: readonly Peer[]): Promise<void> {
    const isDirectory = this.#listed.length === 0;
    const report = isDirectory ? '' : `${this.#listed} ${namesInUrls(members)}`;
    if (report === this.#reported) return;
    this.#reported = report;
    try {
      // The first members connect these to the ones on record.
      const all = isDirectory ? [] : namesInUrls([...identity.members, ...members]);
      const kind = isDirectory || this.isListed ? 'serve' : 'join';
      const isOnRecord = await this.#add(kind, all);
      if (isOnRecord && this.#reported === report) new MetaTable(this.#sql).set(LISTED_ROW, report);
    } catch {
      this.#reported = null;
    }
  }

  /** @returns false if the record runs an earlier release, and has ignored them @throws Error */
  async #add(kind: 'serve' | 'join', members: readonly string[]): Promise<boolean> {
    const hasAll = (list: readonly string[]) => members.every((it) => list.includes(it));
    if (this.#recorded?.founders.slice(0, 1).some(hasAll)) return true;
    await this.#ask({ kind, cluster: this.#cluster, founders: [...new Set(members)] });
    return this.#recorded !== undefined && [[], ...this.#recorded.founders].some(hasAll);
  }

  async #ask(request: RecordRequest): Promise<void> {
    const clusters = await askRecord(this.#objects, request, this.#setTimer);
    this.#recorded = clusters?.find(({ cluster }) => cluster === this.#cluster);
  }

  /** It founds nothing. @throws Error */
  async #find(): Promise<Decision> {
    const usual = [...this.#listed, ...USUAL_FOUNDERS];
    const asked = this.#ask({ kind: 'read' });
    if (!(await this.#isPrompt(asked))) {
      const members = await this.#search(usual).then(
        ({ members }) => members,
        () => null,
      );
      if (members) return { founds: false, members };
      await asked;
    }
    const [served, ...earlier] = this.#recorded?.founders ?? [];
    // A founder needs the consent of all others, which is their answer: register_with_peers.ts.
    const areAllListed = this.#listed.length > 1 && `${served}` === `${this.#listed}`;
    if (this.#recorded?.isOriginal && areAllListed) return this.#among(this.#listed);
    const first = await this.#search(served ?? usual);
    const rest = served ? [...this.#listed, ...earlier.flat(), ...usual, ...USUAL_ADDITIONS] : [];
    const members = first.members ?? (await this.#search(rest)).members;
    if (members === null)
      return this.#among(served && first.empty.length > 0 ? first.empty : this.#listed);
    new MetaTable(this.#sql).set(OTHERS_ROW, members.join());
    return { founds: false, members };
  }

  #among(founders: readonly string[]): Decision {
    return { founds: founders.includes(this.#member), members: founders };
  }

  /**
   * @returns the other members of the first cluster that one of these objects has, and the objects
   * that have no data and were not removed
   * @throws Error if none has data, and one does not respond
   */
  async #search(names: readonly string[]) {
    const { locations } = readPlacement(new EnvReader<keyof MemberBindings>(this.#bindings));
    const place = { objects: this.#objects, cluster: this.#cluster, locations };
    const search = new MemberSearch(place, names, this.#setTimer, this.#member);
    if (!(await this.#isPrompt(search.ended))) await Promise.race([search.hasFound, search.ended]);
    const [first] = search.clusters;
    return { members: first?.filter((it) => it !== this.#member) ?? null, empty: search.empty };
  }

  #isPrompt(request: Promise<void>): Promise<boolean> {
    return inTime('', request, this.#setTimer, limits.recordPatienceMs).then(
      () => true,
      () => false,
    );
  }

  /** It creates no table, because the platform keeps an object with rows. */
  #read<T>(read: (meta: MetaTable) => T): T | null {
    const sql = this.#sql;
    return sql.sharingReads(() => (hasDatabase(sql) ? read(new MetaTable(sql)) : null));
  }

  get #objects() {
    return objectsIn(this.#bindings.MEMBER, jurisdictionOf(this.#bindings));
  }
}
