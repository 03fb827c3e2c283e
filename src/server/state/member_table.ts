import { EtcdError } from '../../shared/api/errors/error.ts';
import type {
  MemberAdd,
  MemberPromote,
  MemberPublish,
  MemberRemove,
  MemberUpdate,
} from '../../shared/api/gen/command_pb.ts';
import { limits } from '../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';
import { BufferedTable } from './store/buffered_table.ts';
import type { RowCodec } from './store/row_codec.ts';
import type { Row, TableStore } from './store/table_store.ts';
import type { UndoLog } from './store/undo_log.ts';

/** A member of the cluster as of the applied index. */
export interface MemberInfo {
  readonly id: bigint;
  /** Empty until the member has started. */
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
}

/** The members of the cluster, read-only. */
export interface Membership {
  /** Sorted by id as an unsigned number, as in etcd. */
  readonly all: readonly MemberInfo[];
  /** Whether the id belonged to a member that was removed. */
  isRemoved(id: bigint): boolean;
  removedIds(): readonly bigint[];
  /** The entry that last changed the configuration; 0 for the initial one. */
  readonly confIndex: number;
}

/** Removed members keep a row, so that their ids never come back. */
interface MemberRow extends MemberInfo {
  readonly removed: boolean;
}

const FLAGS = { learner: 1, removed: 2 } as const;

const MEMBER_CODEC: RowCodec<MemberRow> = {
  write: (writer, member) => writer.raw(encodeMember(member)),
  decode: decodeMember,
  sizeOf: () => 256,
};

/**
 * The members of the cluster. A starting member derives the core's configuration from these rows,
 * and the same entries change both. Every member throws the same errors here, and so does a
 * proposer that tries a change first.
 */
export class MemberTable implements Membership {
  readonly table: BufferedTable<MemberRow>;
  confIndex: number;
  /** As the rows have them; null if they are not read yet, or have changed. */
  #all: readonly MemberInfo[] | null = null;

  constructor(store: TableStore, undoLog: UndoLog, confIndex: number) {
    this.confIndex = confIndex;
    this.table = new BufferedTable(store, 'member', MEMBER_CODEC, undoLog);
  }

  get all(): readonly MemberInfo[] {
    const all = this.#all ?? [...this.table.scan(ALL_KEYS)].filter(({ removed }) => !removed);
    // A change that is not flushed may still be rolled back.
    if (this.table.dirtyCount === 0) this.#all = all;
    return all;
  }

  /** Whether the id belongs to a member, or ever did. */
  knows(id: bigint): boolean {
    return this.table.get(keyOfMember(id)) !== null;
  }

  isRemoved(id: bigint): boolean {
    return this.table.get(keyOfMember(id))?.removed === true;
  }

  removedIds(): readonly bigint[] {
    return [...this.table.scan(ALL_KEYS)].filter(({ removed }) => removed).map(({ id }) => id);
  }

  /** Adds an initial member of a new cluster, before its first entry. */
  begin(member: MemberInfo): void {
    this.#set({ ...member, removed: false });
  }

  /**
   * Adds a member. The core counts it from this entry on in any case, so the only check is whether
   * the id is new, which the proposer has made sure of. @throws EtcdError
   */
  add({ memberId, peerUrls, isLearner }: MemberAdd): void {
    if (this.table.get(keyOfMember(memberId)) !== null) throw EtcdError.of('memberExists');
    const id = memberId;
    this.#set({ id, name: '', clientUrls: [], peerUrls, isLearner, removed: false });
  }

  /**
   * The checks that only the proposer makes. Applying the entry skips them: another member may have
   * moved to the URL since, and members may have different limits. @throws EtcdError
   */
  checkAdded({ memberId, peerUrls, isLearner }: MemberAdd): void {
    this.#checkUrls(memberId, peerUrls);
    const learners = this.all.filter((member) => member.isLearner).length;
    if (isLearner && learners > limits.learnersMax) throw EtcdError.of('tooManyLearners');
  }

  /** @throws EtcdError */
  remove({ memberId }: MemberRemove): void {
    const { isLearner } = this.#get(memberId);
    const voters = this.all.filter((member) => !member.isLearner).length;
    // No voter would be left, not even to undo the change.
    if (!isLearner && voters === 1) throw EtcdError.of('notEnoughStartedMembers');
    const nothing = { name: '', clientUrls: [], peerUrls: [], isLearner: false };
    this.#set({ id: memberId, ...nothing, removed: true });
  }

  /** @throws EtcdError */
  promote({ memberId }: MemberPromote): void {
    const member = this.#get(memberId);
    if (!member.isLearner) throw EtcdError.of('memberNotLearner');
    this.#set({ ...member, isLearner: false });
  }

  /** Changes only the URLs. @throws EtcdError */
  update({ memberId, peerUrls }: MemberUpdate): void {
    const member = this.#get(memberId);
    this.#checkUrls(memberId, peerUrls);
    this.#set({ ...member, peerUrls });
  }

  /** A member publishes its name and client URLs. @throws EtcdError */
  publish({ memberId, name, clientUrls, peerUrls }: MemberPublish): void {
    const member = this.#get(memberId);
    const reachedAt = peerUrls.length > 0 ? peerUrls : member.peerUrls;
    this.#set({ ...member, name, clientUrls, peerUrls: reachedAt });
  }

  #get(id: bigint): MemberRow {
    const row = this.table.get(keyOfMember(id));
    if (row === null || row.removed) throw EtcdError.of('memberNotFound');
    return row;
  }

  #set(row: MemberRow): void {
    this.#all = null;
    const key = keyOfMember(row.id);
    this.table.set(key, row, this.table.get(key));
  }

  /** Two members at the same URL would be one member with two votes. */
  #checkUrls(id: bigint, peerUrls: readonly string[]): void {
    const others = this.all.filter((member) => member.id !== id);
    const taken = new Set(others.flatMap((member) => member.peerUrls));
    if (peerUrls.some((url) => taken.has(url))) throw EtcdError.of('peerUrlExists');
  }
}

/** The members in rows of the table, for a snapshot that is not installed yet. */
export function membersInRows(rows: readonly Row[]): readonly MemberInfo[] {
  return rows.map(({ key, value }) => decodeMember(key, value)).filter(({ removed }) => !removed);
}

function keyOfMember(id: bigint): Uint8Array {
  const key = new Uint8Array(8);
  new DataView(key.buffer).setBigUint64(0, id);
  return key;
}

function encodeMember(member: MemberRow): Uint8Array {
  const { name, clientUrls, peerUrls, isLearner, removed } = member;
  const flags = (isLearner ? FLAGS.learner : 0) | (removed ? FLAGS.removed : 0);
  const writer = new BinaryWriter(128).text(name);
  for (const urls of [clientUrls, peerUrls]) {
    writer.varint(urls.length);
    for (const url of urls) writer.text(url);
  }
  return writer.varint(flags).finish();
}

function decodeMember(key: Uint8Array, row: Uint8Array): MemberRow {
  const reader = new BinaryReader(row);
  const id = new DataView(key.buffer, key.byteOffset).getBigUint64(0);
  const name = reader.text();
  const urls = () => Array.from({ length: reader.varint() }, () => reader.text());
  const clientUrls = urls();
  const peerUrls = urls();
  const flags = reader.varint();
  const isLearner = (flags & FLAGS.learner) !== 0;
  const removed = (flags & FLAGS.removed) !== 0;
  return { id, name, clientUrls, peerUrls, isLearner, removed };
}
