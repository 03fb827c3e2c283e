import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { SealPhase } from '../../shared/api/gen/read_lease_pb.ts';
import type { RangeRequest } from '../../shared/api/gen/rpc_pb.ts';
import { readLeaseLimits } from '../../shared/config/reads/read_lease.ts';
import { BinaryReader } from '../../shared/lib/binary.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import type { Change } from './mvcc/change.ts';
import { hasPrefix, isWithin, keyRangeOf, prefixRange } from './mvcc/key_range.ts';
import { BufferedTable } from './store/buffered_table.ts';
import type { RowCodec } from './store/row_codec.ts';
import type { TableStore } from './store/table_store.ts';
import { UndoLog } from './store/undo_log.ts';

/** What the members have agreed on about read leases. */
export interface SealRecord {
  /** Sorted. The keys under them have no etcd lease, whose end could not wait. */
  readonly prefixes: readonly Uint8Array[];
  readonly durationMs: number;
  readonly phase: SealPhase;
  /** The index of the entry that last sealed the prefixes, so no two seals have the same. */
  readonly generation: number;
}

/** The outcome of a command that must wait for the read leases. Its member proposes it again. */
export const SEALED = EtcdError.constant(
  Code.unavailable,
  'edgetcd: the write waits for read leases',
);

const KEY = utf8('seal');

export const NO_SEAL: SealRecord = {
  prefixes: [],
  durationMs: readLeaseLimits.defaultMs,
  phase: SealPhase.OPEN,
  generation: 0,
};

const SEAL_CODEC: RowCodec<SealRecord> = {
  write: (writer, { prefixes, durationMs, phase, generation }) => {
    writer.varint(durationMs).varint(phase).varint(generation).varint(prefixes.length);
    for (const prefix of prefixes) writer.bytes(prefix);
  },
  decode: (_key, row) => {
    const reader = new BinaryReader(row);
    const [durationMs, phase, generation] = [reader.varint(), reader.varint(), reader.varint()];
    const prefixes = Array.from({ length: reader.varint() }, () => reader.bytes());
    return { prefixes, durationMs, phase, generation };
  },
  sizeOf: ({ prefixes }) => prefixes.reduce((bytes, { length }) => bytes + length + 2, 64),
};

export type SealReader = Pick<Seal, 'record' | 'covers' | 'coversRange' | 'readLeaseMs'>;

/**
 * The seal makes read leases safe: keys under the declared prefixes change only while it is open.
 *
 * A copy with a sealed state answers alone for the duration of a lease, counted from when it
 * requested its read index. A command that would change such a key fails instead, and moves the
 * seal to `CLOSING`. The copy has not applied that entry, so every member applies it after the
 * copy's request. A member waits for the duration and a margin from then, and only then opens the
 * seal (member/read_lease). So no member needs to know the copies.
 */
export class Seal {
  readonly table: BufferedTable<SealRecord>;
  readonly #undoLog: UndoLog;
  /** In memory, because every command needs it. */
  #record: SealRecord;

  constructor(store: TableStore, undoLog: UndoLog) {
    this.#undoLog = undoLog;
    this.table = new BufferedTable(store, 'seal', SEAL_CODEC, undoLog);
    this.#record = this.table.get(KEY) ?? NO_SEAL;
  }

  get record(): SealRecord {
    return this.#record;
  }

  /** Whether the key is under a declared prefix. */
  covers(key: Uint8Array): boolean {
    return this.#record.prefixes.some((prefix) => hasPrefix(key, prefix));
  }

  /** Whether a read lease could serve the request: it reads the present, under one prefix. */
  coversRange({ key, rangeEnd, revision }: RangeRequest): boolean {
    const { prefixes } = this.#record;
    if (prefixes.length === 0 || revision > 0n) return false;
    const range = keyRangeOf(key, rangeEnd);
    return prefixes.some((prefix) => isWithin(range, prefixRange(prefix)));
  }

  /** The duration of the read lease on the result of the request; 0 if there is none. */
  readLeaseMs(request: RangeRequest): number {
    const { phase, durationMs } = this.#record;
    return phase === SealPhase.SEALED && this.coversRange(request) ? durationMs : 0;
  }

  /** Every command passes this with the keys that it has changed. @throws EtcdError */
  checkChanges(changes: readonly Change[]): void {
    const covered = changes.filter(({ version }) => this.covers(version.key));
    if (covered.some(({ version }) => version.lease !== 0n)) throw EtcdError.of('leaseUnderSeal');
    if (covered.length > 0) this.checkOpen();
  }

  /** @throws EtcdError {@link SEALED} while copies may hold read leases */
  checkOpen(): void {
    if (this.#record.phase !== SealPhase.OPEN) throw SEALED;
  }

  /** @param index of the entry */
  seal(index: number): void {
    const { phase, prefixes } = this.#record;
    if (phase !== SealPhase.OPEN || prefixes.length === 0) return;
    this.set({ ...this.#record, phase: SealPhase.SEALED, generation: index });
  }

  /** A command has failed with {@link SEALED}: copies get no new read leases. */
  close(): void {
    if (this.#record.phase !== SealPhase.SEALED) return;
    this.set({ ...this.#record, phase: SealPhase.CLOSING });
  }

  /** A member has waited for the read leases of that generation. */
  open(generation: number): void {
    const record = this.#record;
    if (record.phase !== SealPhase.CLOSING || generation !== record.generation) return;
    this.set({ ...record, phase: SealPhase.OPEN });
  }

  /** {@link NO_SEAL} leaves no row, so earlier releases can read the snapshots again. */
  set(record: SealRecord): void {
    const before = this.#record;
    if (record === before) return;
    this.table.set(KEY, record === NO_SEAL ? null : record, before === NO_SEAL ? null : before);
    this.#undoLog.record(() => {
      this.#record = before;
    });
    this.#record = record;
  }
}

/** Whether the rows declare prefixes, so that copies may hold read leases. */
export function hasReadLeases(store: TableStore): boolean {
  return new Seal(store, new UndoLog()).record.prefixes.length > 0;
}

/** Opens the seal of a restored state: no copy has a read lease of the new cluster. */
export function resetSeal(store: TableStore): void {
  const undoLog = new UndoLog();
  const seal = new Seal(store, undoLog);
  if (seal.record === NO_SEAL) return;
  seal.set({ ...seal.record, phase: SealPhase.OPEN, generation: 0 });
  undoLog.commit();
  seal.table.flush();
}
