import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import { EMPTY_BYTES, utf8 } from '../../shared/lib/bytes.ts';
import { schemaMismatch } from '../../shared/lib/schema.ts';
import type { Revision } from './mvcc/key_version.ts';
import { ProposalDedup } from './proposal_dedup.ts';
import {
  knownVersion,
  LARGE_VALUES_VERSION,
  STATE_SCHEMA_VERSION,
  UNFINISHED_VERSION,
  UNINDEXED_VERSION,
} from './schema.ts';
import type { TableStore } from './store/table_store.ts';

export const META_KEY = utf8('meta');

/** A compaction in progress. */
export interface CompactionProgress {
  /** The target revision. */
  readonly revision: number;
  /** The versions before this one have been passed; null: all up to the target. */
  readonly next: Revision | null;
}

/** What the outcome checksum needs of changes that have left memory. */
export interface ChangesDigest {
  readonly count: number;
  readonly crc: number;
  readonly bytes: number;
}

/** The rows have the first changes of the entry after the applied one: see long_command.ts. */
export interface UnfinishedEntry {
  readonly changes: ChangesDigest;
  readonly progress: Uint8Array;
}

/**
 * Describes the state that the other tables hold, in one row. It is written in the same
 * transaction, so the applied index always matches its effects.
 */
export interface Meta {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly revision: number;
  /** -1 before the first compaction, as in etcd. */
  readonly compactRevision: number;
  /** Rows are compacted up to this revision. */
  readonly compactedRevision: number;
  readonly progress: CompactionProgress | null;
  /**
   * Earlier releases remove deletions from history before their tombstones. If one was interrupted,
   * the table dead must be searched from this key on.
   */
  readonly deadCursor: Uint8Array | null;
  /** The checksum over the outcomes of commands. */
  readonly chain: ChecksumAt;
  readonly origins: ProposalDedup;
  /** The entry that last changed the membership; 0 for the initial one. */
  readonly confIndex: number;
  /** The number of live keys. */
  readonly keyCount: number;
  /** Whether rows may refer to the table value. */
  readonly hasLargeValues: boolean;
  readonly unfinished: UnfinishedEntry | null;
  /** The table dead may lack the deletions up to this revision; -1 if it has all. */
  readonly unindexedRevision: number;
}

/** Whether a revision that can still be read needs a tombstone that only history has. */
export function isUnindexed(meta: Pick<Meta, 'unindexedRevision' | 'compactRevision'>): boolean {
  return meta.unindexedRevision > meta.compactRevision;
}

export function readMeta(store: TableStore): Meta {
  const row = store.get('meta', META_KEY);
  return row === null ? emptyMeta() : decodeMeta(row);
}

/** An empty store is at revision 1, as in etcd. */
export function emptyMeta(): Meta {
  return {
    appliedIndex: 0,
    appliedTerm: 0,
    revision: 1,
    compactRevision: -1,
    compactedRevision: -1,
    progress: null,
    deadCursor: null,
    chain: NO_CHAIN,
    origins: new ProposalDedup(),
    confIndex: 0,
    keyCount: 0,
    hasLargeValues: false,
    unfinished: null,
    unindexedRevision: -1,
  };
}

export function encodeMeta(meta: Meta): Uint8Array {
  const writer = new BinaryWriter(256);
  if (meta.unfinished) writeUnfinished(writer.varint(UNFINISHED_VERSION), meta.unfinished);
  if (isUnindexed(meta)) writer.varint(UNINDEXED_VERSION).varint(meta.unindexedRevision);
  writer
    .varint(meta.hasLargeValues ? LARGE_VALUES_VERSION : STATE_SCHEMA_VERSION)
    .varint(meta.appliedIndex)
    .varint(meta.appliedTerm)
    .varint(meta.revision)
    .varint(meta.compactRevision + 1)
    .varint(meta.compactedRevision + 1)
    .varint(meta.chain.definition)
    .varint(meta.chain.base)
    .varint(meta.chain.value);
  writeDeadCursor(writer, meta.deadCursor);
  meta.origins.write(writer);
  writer.varint(meta.confIndex).varint(meta.keyCount);
  // Earlier releases ignore the rest of the row, and begin their compaction anew.
  if (meta.progress) writeProgress(writer, meta.progress);
  return writer.finish();
}

export function decodeMeta(row: Uint8Array): Meta {
  const reader = new BinaryReader(row);
  const first = reader.varint();
  const unfinished = first === UNFINISHED_VERSION ? readUnfinished(reader) : null;
  const second = unfinished ? reader.varint() : first;
  const unindexedRevision = second === UNINDEXED_VERSION ? reader.varint() : -1;
  const version = second === UNINDEXED_VERSION ? reader.varint() : second;
  const mismatch = schemaMismatch(version, knownVersion(version));
  if (mismatch !== null) throw new Error(mismatch);
  const appliedIndex = reader.varint();
  const appliedTerm = reader.varint();
  const revision = reader.varint();
  const compactRevision = reader.varint() - 1;
  const compactedRevision = reader.varint() - 1;
  const chain = { definition: reader.varint(), base: reader.varint(), value: reader.varint() };
  const deadCursor = readDeadCursor(reader);
  const origins = ProposalDedup.read(reader);
  const confIndex = reader.varint();
  const keyCount = reader.varint();
  return {
    appliedIndex,
    appliedTerm,
    revision,
    compactRevision,
    compactedRevision,
    progress: reader.done ? null : readProgress(reader),
    deadCursor,
    chain,
    origins,
    confIndex,
    keyCount,
    hasLargeValues: version === LARGE_VALUES_VERSION,
    unfinished,
    unindexedRevision,
  };
}

function writeUnfinished(writer: BinaryWriter, { changes, progress }: UnfinishedEntry): void {
  writer.varint(changes.count).varint(changes.crc).varint(changes.bytes).bytes(progress);
}

function readUnfinished(reader: BinaryReader): UnfinishedEntry {
  const changes = { count: reader.varint(), crc: reader.varint(), bytes: reader.varint() };
  return { changes, progress: reader.bytes().slice() };
}

function writeProgress(writer: BinaryWriter, { revision, next }: CompactionProgress): void {
  writer.varint(revision);
  if (next) writer.varint(next.revision).varint(next.sub);
}

function readProgress(reader: BinaryReader): CompactionProgress {
  const revision = reader.varint();
  const next = reader.done ? null : { revision: reader.varint(), sub: reader.varint() };
  return { revision, next };
}

/** Earlier releases keep their progress here: a table, a target revision and a key. */
function writeDeadCursor(writer: BinaryWriter, cursor: Uint8Array | null): void {
  if (cursor === null) writer.varint(0);
  else writer.varint(2).varint(0).bytes(cursor);
}

function readDeadCursor(reader: BinaryReader): Uint8Array | null {
  if (reader.varint() === 0) return null;
  const [target, cursor] = [reader.varint(), reader.bytes()];
  return target === 0 ? cursor.slice() : EMPTY_BYTES;
}

/** Raised with every change to the checksum's inputs or algorithm. */
export const CHECKSUM_DEFINITION = 1;

/** A checksum. It can be compared only with one of the same definition and base. */
export interface ChecksumAt {
  readonly definition: number;
  /** It covers the entries after this index. */
  readonly base: number;
  readonly value: number;
}

/** The checksum of a state without applied entries. */
export const NO_CHAIN: ChecksumAt = { definition: CHECKSUM_DEFINITION, base: 0, value: 0 };
