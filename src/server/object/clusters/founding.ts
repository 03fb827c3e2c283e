import {
  askRecord,
  foundersAt,
  type RecordRequest,
  type SetTimer,
  USUAL_FOUNDERS,
} from '../../../shared/api/clusters/deployment_record.ts';
import { roleOf } from '../../../shared/api/clusters/objects.ts';
import { objectsIn, readPlacement } from '../../../shared/api/placement/jurisdiction.ts';
import { nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { EnvReader } from '../../../shared/lib/env_reader.ts';
import { parsePairs } from '../../../shared/lib/pairs.ts';
import { loadIdentity } from '../../member/identity.ts';
import { readmittedIdentity } from '../../member/membership/readmission.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { memberConfig } from '../../settings/member_config.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import { jurisdictionOf } from './cluster_variables.ts';

/** The row with the list of members for which the record of the deployment is up to date. */
const LISTED_ROW = 'listed';

interface Platform {
  readonly sql: Sql;
  readonly schedule: SetTimer;
}

/** The names of the members with which this one has begun; null if it is in no cluster yet. */
export function firstMembers(meta: MetaTable): readonly string[] | null {
  const identity = loadIdentity(meta) ?? readmittedIdentity(meta);
  return identity?.members.map(({ name, url }) => nameInUrl(url) || name) ?? null;
}

/** The members that the variables name; null unless all are objects of this deployment. */
function listedIn(bindings: MemberBindings): readonly string[] | null {
  const { ETCD_NAME: only, ETCD_INITIAL_CLUSTER: list } = bindings;
  if (!list) return bindings.ETCD_INITIAL_ADVERTISE_PEER_URLS ? null : [only || 'default'];
  const pairs = parsePairs(list);
  return pairs?.every(([name, url]) => nameInUrl(url) === name) ? pairs.map(([it]) => it) : null;
}

/**
 * Lets ETCD_INITIAL_CLUSTER count only at the first start of the default cluster. In etcd each
 * member has a disk that says so. Here a name in the list selects an object, and a new name a new
 * one, which would found an empty cluster. So an object without a cluster first asks the record of
 * the deployment.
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
  /** The record has just confirmed that the list is that of the founders. */
  #isConfirmed = false;

  /** Null if the record has nothing to do with this object, or is up to date. */
  static of(name: string, bindings: MemberBindings, platform: Platform): Founding | null {
    const { sql } = platform;
    const { kind } = roleOf(name);
    const listed = kind === 'member' ? listedIn(bindings) : kind === 'directory' ? [] : null;
    if (listed === null) return null;
    const known = sql.sharingReads(() => hasDatabase(sql) && new MetaTable(sql).text(LISTED_ROW));
    return known === listed.join() ? null : new Founding(name, bindings, platform, listed);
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
  }

  /** Whether the object must learn the founders before it starts. */
  get isUndecided(): boolean {
    if (this.#listed.length === 0 || this.#bindings.ETCD_NAME) return false;
    if (!hasDatabase(this.#sql)) return true;
    const meta = new MetaTable(this.#sql);
    return firstMembers(meta) === null && meta.number('joined') === null;
  }

  /** Whether only an edit of the list has brought gateways to this object. */
  isStranger(founders: readonly string[]): boolean {
    return this.#listed.includes(this.#member) && !founders.includes(this.#member);
  }

  /** The founders of a cluster that has begun, or null. @throws Error */
  async find(): Promise<readonly string[] | null> {
    return (await this.#ask({ kind: 'read' })) ?? (await this.#search());
  }

  /**
   * The founders, which are the listed members unless the cluster has begun with others.
   * @returns null if the variables are invalid, which the start reports
   * @throws Error if an object does not respond
   */
  async decide(): Promise<readonly string[] | null> {
    try {
      memberConfig(this.#name, this.#bindings);
    } catch {
      return null;
    }
    let founders = await this.#ask({ kind: 'read' });
    if (founders === null) {
      const proposed = (await this.#search()) ?? this.#listed;
      founders = await this.#ask({ kind: 'found', cluster: this.#cluster, founders: proposed });
      if (founders === null) return proposed;
    }
    this.#isConfirmed = founders.join() === this.#listed.join();
    return founders;
  }

  /** Tells the record of a member that has started. After a failure, the next start repeats it. */
  async record(): Promise<void> {
    if (!hasDatabase(this.#sql)) return;
    const meta = new MetaTable(this.#sql);
    if (!this.#isConfirmed) {
      const founders = this.#listed.length === 0 ? [] : firstMembers(meta);
      if (founders === null || (founders.length > 0 && !this.#listed.includes(this.#member)))
        return;
      const request = { kind: 'serve', cluster: this.#cluster, founders } as const;
      if ((await askRecord(this.#objects, request, this.#setTimer)) === null) return;
    }
    meta.set(LISTED_ROW, this.#listed.join());
  }

  async #ask(request: RecordRequest): Promise<readonly string[] | null> {
    const clusters = await askRecord(this.#objects, request, this.#setTimer);
    return clusters?.find(({ cluster }) => cluster === this.#cluster)?.founders[0] ?? null;
  }

  /** Looks for a cluster that an earlier release has begun. The listed members count first. */
  async #search(): Promise<readonly string[] | null> {
    const { locations } = readPlacement(new EnvReader<keyof MemberBindings>(this.#bindings));
    const all = new Set([...this.#listed, ...USUAL_FOUNDERS]);
    const ask = async (member: string) => {
      // The first request to an object decides where the platform creates it.
      const locationHint = locations.get(member);
      const place = locationHint ? { locationHint } : {};
      const object = this.#objects.getByName(`${this.#cluster}/${member}`, place);
      const founders = await foundersAt(object, member, this.#setTimer);
      // A removed member leads to the current ones.
      return founders?.length === 0 ? [member] : founders;
    };
    const replies = await Promise.allSettled([...all].filter((it) => it !== this.#member).map(ask));
    for (const reply of replies)
      if (reply.status === 'fulfilled' && reply.value) return reply.value;
    for (const reply of replies) if (reply.status === 'rejected') throw reply.reason;
    return null;
  }

  get #objects() {
    return objectsIn(this.#bindings.MEMBER, jurisdictionOf(this.#bindings));
  }
}
