import { isPassing } from '../client/error.ts';
import { Code, type Etcd, EtcdError, type WatchBatch, type WatchEvent } from '../client/index.ts';
import { sleep } from '../client/limits.ts';
import { limits } from '../shared/config.ts';
import { concatBytes, mapKey } from '../shared/lib/bytes.ts';
import { noLosses, withKnownEnds } from '../shared/records/ended_leases.ts';
import { copyOf, hasLease, type KeyRecord, sizeOf, type Wanted } from '../shared/records/record.ts';
import { RecordReader } from '../shared/records/record_reader.ts';
import type { Source } from '../shared/records/source.ts';
import { changesTo } from './changes.ts';
import { keyAfter, keysWith, keyValueOf, revisionAfterExpiry } from './keys.ts';
import { hasCode, recordPages, sourceOf } from './records.ts';
import { BYTES_MAX, KeysChangedError, OPERATIONS_MAX, Writer } from './writer.ts';

/** What is copied, and to where. */
export interface MirrorPlan {
  readonly source: Etcd;
  readonly target: Etcd;
  readonly prefix: Uint8Array;
  /** Takes the place of the prefix. */
  readonly targetPrefix: Uint8Array;
  /** The first revision whose changes are copied; 0: first all keys are. */
  readonly revision: number;
  /** The limit of the target, if it is below the usual one. */
  readonly txnOpsMax: number;
  /** The connection to the target is lost. The mirror tries again. */
  readonly onPause: (error: EtcdError) => void;
}

/** All changes of a revision of the source. */
interface RevisionChanges {
  readonly revision: number;
  readonly changes: readonly WatchEvent[];
}

/** Those of a transaction in etcd. Revisions with fewer changes stay whole. */
const CHANGES_PER_WRITE = OPERATIONS_MAX;
/** A revision stays whole up to the usual limit of a request, less the encoding of its changes. */
const REVISION_BYTES_MAX = limits.requestBytesMax - CHANGES_PER_WRITE * 64;
/** How many revisions wait for the target before the watch does. */
const WAITING_MAX = 1_000;
const PAUSE_MS_MAX = 5_000;

/**
 * Copies the keys with a prefix to another cluster, and then all changes. Each write names the
 * versions that it replaces, so a late one cannot undo a newer one.
 */
export class Mirror {
  readonly losses = noLosses();
  readonly #plan: MirrorPlan;
  readonly #source: Source;
  readonly #target: Source;
  readonly #signal: AbortSignal;
  readonly #waiting: RevisionChanges[] = [];
  #writing: Promise<void> | null = null;
  #revision: number;
  #total = 0;
  /** The prefix is inside a namespace, so no event tells that metadata is deleted. */
  #isInNamespace = false;

  /** @param signal ends the mirror with its reason */
  constructor(plan: MirrorPlan, signal: AbortSignal) {
    this.#plan = plan;
    this.#source = sourceOf(plan.source);
    this.#target = sourceOf(plan.target);
    this.#signal = signal;
    this.#revision = Math.max(0, plan.revision - 1);
  }

  /** The target has all changes up to this revision of the source; 0: not all keys are copied. */
  get revision(): number {
    return this.#revision;
  }

  /** How many keys and changes were copied. */
  get total(): number {
    return this.#total;
  }

  /** Runs until the signal. @throws EtcdError that does not pass, such as after a compaction */
  async run(): Promise<never> {
    if (this.#revision === 0) this.#revision = await this.#copyAll();
    const { source, prefix } = this.#plan;
    const failed = new AbortController();
    const signal = AbortSignal.any([this.#signal, failed.signal]);
    const watcher = await this.#repeated(() =>
      source
        .watch()
        .prefix(prefix)
        .withDeadlines()
        .startRevision(this.#revision + 1)
        .signal(signal)
        .create(),
    );
    for await (const batch of watcher.batches()) {
      this.#waiting.push(...revisionsOf(batch));
      this.#writing ??= this.#writeWaiting()
        .catch((error: unknown) => failed.abort(error))
        .finally(() => {
          this.#writing = null;
        });
      if (this.#waiting.length > WAITING_MAX) await this.#writing;
    }
    throw signal.reason;
  }

  /** @returns the revision of the copy */
  async #copyAll(): Promise<number> {
    const { source, prefix } = this.#plan;
    const all = keysWith(prefix);
    const revision = await this.#repeated(() => revisionAfterExpiry(source, all));
    let { key } = all;
    await this.#repeated(async () => {
      for await (const page of recordPages(
        source,
        { ...all, key },
        { revision, isPast: false },
        this.losses,
      )) {
        await this.#write(page.map((record) => this.#copyOf(record.key, record)));
        const last = page.at(-1);
        if (last) key = keyAfter(last.key);
      }
    });
    return revision;
  }

  /** Writes several revisions at once if they wait. Then only the last value of a key counts. */
  async #writeWaiting(): Promise<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const changes = new Map<string, WatchEvent>();
      let { revision } = next;
      let bytes = bytesOf(next);
      for (const each of next.changes) changes.set(mapKey(each.kv.keyBytes), each);
      for (let [more] = this.#waiting; more !== undefined; [more] = this.#waiting) {
        bytes += bytesOf(more);
        if (changes.size + more.changes.length > CHANGES_PER_WRITE || bytes > BYTES_MAX) break;
        for (const each of more.changes) changes.set(mapKey(each.kv.keyBytes), each);
        revision = more.revision;
        this.#waiting.shift();
      }
      const wanted = await this.#repeated(() => this.#copiesOf([...changes.values()], revision));
      await this.#write(wanted, REVISION_BYTES_MAX, revision !== next.revision);
      this.#revision = revision;
    }
  }

  async #copiesOf(events: readonly WatchEvent[], revision: number): Promise<Wanted[]> {
    const puts = events.flatMap(({ type, kv }) => (type === 'put' ? keyValueOf(kv) : []));
    const read = (at: number) =>
      new RecordReader(this.#source, at).recordsOfEvents(puts, this.#plan.prefix);
    const records = await read(revision).catch((error: unknown) => {
      // The revision is compacted. Whatever has changed since has a later event.
      if (hasCode(error, Code.outOfRange)) return read(0);
      throw error;
    });
    // For the same reason, a lease that has ended is no loss.
    const known = await withKnownEnds(this.#source, records, noLosses(), false);
    this.losses.withoutLease += known.filter((record) => record && hasLease(record)).length;
    return [
      ...events.flatMap(({ type, kv }) => (type === 'put' ? [] : this.#copyOf(kv.keyBytes, null))),
      ...records.map(({ key }, at) => this.#copyOf(key, known[at] ?? null)),
    ];
  }

  /**
   * It skips what the target has, so that two mirrors in opposite directions come to rest.
   * @param isOrdered the changes are of several revisions
   */
  async #write(wanted: readonly Wanted[], bytesMax = BYTES_MAX, isOrdered = false): Promise<void> {
    const { target, txnOpsMax } = this.#plan;
    const options = {
      bytesMax,
      isOrdered,
      operationsMax: Math.min(txnOpsMax, OPERATIONS_MAX),
      losses: this.losses,
    };
    const comparing = { isWhole: true, needsMetadata: () => this.#isInNamespace };
    await this.#repeated(async () => {
      const changes = await changesTo(this.#target, wanted, comparing);
      await new Writer(target, changes.length, options).write([changes]);
    });
    this.#total += wanted.length;
  }

  /** Repeats work until no error that passes interrupts it. */
  async #repeated<T>(work: () => Promise<T>): Promise<T> {
    for (let tries = 0; ; tries++) {
      try {
        return await work();
      } catch (error) {
        // Somebody else has changed a key of the target.
        if (error instanceof KeysChangedError) continue;
        const isLost = error instanceof EtcdError && (isPassing(error) || isLate(error));
        if (!isLost || this.#signal.aborted) throw error;
        if (tries === 0) this.#plan.onPause(error);
        await sleep(Math.min(PAUSE_MS_MAX, 100 * 2 ** tries), this.#signal);
      }
    }
  }

  #copyOf(key: Uint8Array, record: KeyRecord | null): Wanted {
    const { prefix, targetPrefix } = this.#plan;
    const copy = copyOf(
      concatBytes([targetPrefix, key.subarray(prefix.length)]),
      record,
      Date.now(),
    );
    const metadata = copy.metadata && {
      ...copy.metadata,
      namespaceBytes: this.#targetNamespace(copy.metadata.namespaceBytes),
    };
    // A key of the target keeps its lease, unless that may stand for an earlier deadline.
    return { ...copy, metadata, lease: this.losses.withoutDeadline > 0 ? 0n : undefined };
  }

  /** The length of a namespace at the target. The name in it stays the same where it can. */
  #targetNamespace(bytes: number): number {
    const [from, to] = [mapKey(this.#plan.prefix), mapKey(this.#plan.targetPrefix)];
    this.#isInNamespace ||= bytes < from.length;
    if (to.endsWith(from.slice(bytes))) return bytes + to.length - from.length;
    return to.startsWith(from.slice(0, bytes)) ? bytes : to.length;
  }
}

function revisionsOf({ events, revision }: WatchBatch): RevisionChanges[] {
  const found = new Map<number, WatchEvent[]>([[revision, []]]);
  for (const event of events) {
    if (!found.has(event.revision)) found.set(event.revision, []);
    found.get(event.revision)?.push(event);
  }
  return [...found]
    .map(([of, changes]) => ({ revision: of, changes }))
    .sort((a, b) => a.revision - b.revision);
}

function bytesOf({ changes }: RevisionChanges): number {
  return changes.reduce(
    (sum, { kv }) => sum + sizeOf({ key: kv.keyBytes, after: kv.valueBytes }),
    0,
  );
}

function isLate({ code }: EtcdError): boolean {
  return code === Code.deadlineExceeded;
}
