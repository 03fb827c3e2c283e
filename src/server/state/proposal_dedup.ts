import type { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import type { ProposalId } from './apply_result.ts';

/**
 * Remembers the last applied command of each proposing member. A proposal that was sent twice, or
 * late by an instance that has been replaced, takes effect at most once (Raft thesis §6.3).
 */
export class ProposalDedup {
  readonly #last = new Map<string, ProposalId>();
  #newest = '';

  /** The proposer of the latest command, and probably of the next one. */
  get newest(): string {
    return this.#newest;
  }

  /** Whether the command is newer than all applied ones of its member. */
  isNew({ memberId, epoch, sequence }: ProposalId): boolean {
    const last = this.#last.get(memberId);
    return last === undefined || (epoch - last.epoch || sequence - last.sequence) > 0;
  }

  /** A new command has been applied. */
  add(origin: ProposalId): void {
    this.#newest = origin.memberId;
    this.#last.set(origin.memberId, origin);
  }

  /** The last sequence number applied for that instance of a member, or 0. */
  lastSequence(memberId: string, epoch: number): number {
    const last = this.#last.get(memberId);
    return last?.epoch === epoch ? last.sequence : 0;
  }

  /** Sorted by id, so that equal states have equal bytes. */
  write(writer: BinaryWriter): void {
    writer.varint(this.#last.size);
    for (const [memberId, { epoch, sequence }] of [...this.#last].sort(([a], [b]) =>
      a < b ? -1 : 1,
    )) {
      writer.text(memberId).varint(epoch).varint(sequence);
    }
  }

  static read(reader: BinaryReader): ProposalDedup {
    const origins = new ProposalDedup();
    for (let left = reader.varint(); left > 0; left--) {
      const memberId = reader.text();
      origins.add({ memberId, epoch: reader.varint(), sequence: reader.varint() });
    }
    return origins;
  }
}
