import { AS_ROOT } from '../../../shared/api/auth/admission.ts';
import { backupOwner, listBackups } from '../../../shared/api/backup/backup.ts';
import type { PlainReply } from '../../../shared/api/call.ts';
import {
  inTime,
  NO_BACKUP_PATH,
  RECORD_OBJECT,
  type RecordedCluster,
  type RecordRequest,
  type SetTimer,
} from '../../../shared/api/clusters/deployment_record.ts';
import {
  listRequest,
  type RegisteredCluster,
  readRecords,
} from '../../../shared/api/clusters/directory.ts';
import { withMembers } from '../../../shared/api/clusters/member_search.ts';
import { clusterPath, directoryObject } from '../../../shared/api/clusters/objects.ts';
import { bucketIn, JURISDICTIONS, objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { defaults, limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { hasDatabase, recordName } from '../../member/platform/object_name.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import { jurisdictionOf } from './cluster_variables.ts';
import { askDirectory, callOther } from './other_cluster.ts';

const CLUSTERS_ROW = 'clusters';
const SWEEP_ROW = 'sweep';

/** How far the search for named clusters without a backup has come. */
interface Sweep {
  /** The value of EDGETCD_CLUSTER. */
  readonly cluster: string;
  /** The jurisdictions that have a bucket. Release 0.5.0 leaves them out. */
  readonly buckets?: string;
  /** The last name that is done; null once all are. */
  readonly after: string | null;
  readonly round: number;
  /** Something has not responded in this round. */
  readonly hasFailed: boolean;
}

interface Platform {
  readonly sql: Sql;
  readonly ctx: { readonly storage: Pick<DurableObjectStorage, 'getAlarm'> };
  readonly alarm: { set(atMs: number | null): Promise<void> };
  readonly schedule: SetTimer;
}

/**
 * The object of api/clusters/deployment_record.ts. A deploy that adds a bucket wakes no object, so
 * the next backup of any cluster starts a sweep here, which wakes those that have none.
 */
export class RecordObject {
  readonly #platform: Platform;
  readonly #bindings: MemberBindings;

  constructor(platform: Platform, bindings: MemberBindings) {
    this.#platform = platform;
    this.#bindings = bindings;
  }

  async serve(query: string): Promise<PlainReply> {
    const request = JSON.parse(query) as RecordRequest;
    if ('cluster' in request) this.#note(request);
    if (request.kind === 'sweep') this.#beginSweep(request.isNewBucket);
    await this.#continueSweep();
    return { status: 200, contentType: 'application/json', body: JSON.stringify(this.#clusters) };
  }

  #note({ kind, cluster, founders: members }: Extract<RecordRequest, { cluster: string }>): void {
    const all = this.#clusters;
    const entry = all.find((each) => each.cluster === cluster);
    const known = entry?.founders ?? [];
    if (kind === 'found' && known.length > 0) return;
    const [member] = members;
    const lists = member === undefined ? known : withMembers(known, members);
    const served = kind === 'serve' ? lists.filter((it) => member && it.includes(member)) : [];
    const founders = [...new Set([...served, ...lists])];
    if (JSON.stringify(founders) === JSON.stringify(entry?.founders)) return;
    const changed = { cluster, founders, ...(kind === 'found' && { isOriginal: true }) };
    this.#write(CLUSTERS_ROW, [...all.filter((each) => each !== entry), changed]);
  }

  #beginSweep(isNewBucket: boolean): void {
    const last = this.#read<Sweep>(SWEEP_ROW);
    const bindings = this.#bindings;
    const buckets = [null, ...JURISDICTIONS]
      .map((it) => (bucketIn(bindings, it, jurisdictionOf(bindings)) ? (it ?? 'own') : ''))
      .filter(Boolean)
      .join();
    const isSame = last?.cluster === this.#cluster && last.buckets === buckets;
    if (buckets === '' || (isSame && (!isNewBucket || last.after !== null))) return;
    const sweep: Sweep = { cluster: this.#cluster, buckets, after: '', round: 1, hasFailed: false };
    this.#write(SWEEP_ROW, sweep);
  }

  /** A release before 0.5.0 takes the alarm of a sweep, and sets no other. */
  async #continueSweep(): Promise<void> {
    const { alarm, ctx } = this.#platform;
    if (typeof this.#read<Sweep>(SWEEP_ROW)?.after !== 'string') return;
    // While a step runs there is no alarm either, and its own replaces this one.
    if ((await ctx.storage.getAlarm()) === null) await alarm.set(Date.now() + limits.sweepStepMs);
  }

  /** Takes one step of the sweep. */
  async alarm(): Promise<void> {
    const sweep = this.#read<Sweep>(SWEEP_ROW);
    if (sweep === null || sweep.after === null) return;
    let { hasFailed } = sweep;
    const failed = (error: unknown): null => {
      console.warn(`a named cluster may have no backup: ${messageOf(error)}`);
      hasFailed = true;
      return null;
    };
    const after = await this.#step(sweep.after, failed).catch(failed);
    // Another sweep has begun meanwhile, and has its alarm.
    if (this.#read<Sweep>(SWEEP_ROW)?.buckets !== sweep.buckets) return;
    const isRepeated = after === null && hasFailed && sweep.round < limits.sweepRoundsMax;
    const again = { after: '', round: sweep.round + 1, hasFailed: false };
    this.#write(SWEEP_ROW, { ...sweep, after, hasFailed, ...(isRepeated && again) });
    if (after === null && !isRepeated) return;
    const pauseMs = isRepeated ? limits.backupRetryMs * sweep.round ** 2 : limits.sweepStepMs;
    await this.#platform.alarm.set(Date.now() + pauseMs);
  }

  /** @returns the last name that is done; null after the last one @throws Error */
  async #step(after: string, failed: (error: unknown) => null): Promise<string | null> {
    const { schedule } = this.#platform;
    const page = await inTime('the directory', this.#page(after), schedule);
    const lacks = await Promise.all(
      page.map((it) => inTime('the bucket', this.#lacksBackup(it), schedule).catch(failed)),
    );
    const due = page.filter((_, i) => lacks[i]).slice(0, limits.sweepWakesMax);
    await Promise.all(due.map((it) => inTime(it.name, this.#wake(it), schedule).catch(failed)));
    if (due.length === limits.sweepWakesMax) return due.at(-1)?.name ?? null;
    return page.length === limits.sweepPageMax ? (page.at(-1)?.name ?? null) : null;
  }

  async #page(after: string): Promise<readonly RegisteredCluster[]> {
    const bindings = this.#bindings;
    const objects = objectsIn(bindings.MEMBER, jurisdictionOf(bindings));
    // A list would create the directory of a deployment that may never need one.
    const reply = await objects
      .getByName(directoryObject(this.#cluster))
      .cluster({ kind: 'describe' });
    if (reply.outcome === 'absent' && reply.level === null) return [];
    const request = listRequest('', after, limits.sweepPageMax);
    const sleep = (ms: number) =>
      new Promise<void>((resolve) => this.#platform.schedule(resolve, ms));
    return readRecords((await askDirectory(bindings, this.#cluster, request, sleep)).body);
  }

  async #lacksBackup({ name, jurisdiction, createdMs }: RegisteredCluster): Promise<boolean> {
    const bindings = this.#bindings;
    const bucket = bucketIn(bindings, jurisdiction, jurisdictionOf(bindings));
    if (!bucket) return false;
    const self = backupOwner(bindings.MEMBER, jurisdiction);
    const backups = await listBackups(bucket, clusterPath(this.#cluster, name));
    return !backups.some(({ owner, mark, atMs }) => owner === self && !mark && atMs > createdMs);
  }

  async #wake({ name, jurisdiction, members }: RegisteredCluster): Promise<void> {
    const path = clusterPath(this.#cluster, name);
    const objects = objectsIn(this.#bindings.MEMBER, jurisdiction);
    const names = members.map((member) => member.name);
    // A member may remember a backup in another bucket.
    await Promise.allSettled(
      names.map((it) => objects.getByName(`${path}/${it}`).inspect(NO_BACKUP_PATH, '')),
    );
    // Only a leader that is awake sets its alarm.
    const cluster = { path, members: names, jurisdiction };
    await callOther(
      this.#bindings,
      cluster,
      '/v3/cluster/member/list',
      '{"linearizable":true}',
      AS_ROOT,
    );
  }

  get #cluster(): string {
    return this.#bindings.EDGETCD_CLUSTER || defaults.clusterName;
  }

  get #clusters(): readonly RecordedCluster[] {
    return this.#read(CLUSTERS_ROW) ?? [];
  }

  /** It creates no table, because the platform keeps an object with rows. */
  #read<T>(row: string): T | null {
    const { sql } = this.#platform;
    return hasDatabase(sql) ? (JSON.parse(new MetaTable(sql).text(row) ?? 'null') as T) : null;
  }

  #write(row: string, value: object): void {
    const meta = new MetaTable(this.#platform.sql);
    recordName(meta, RECORD_OBJECT);
    meta.set(row, JSON.stringify(value));
  }
}
