import type { AppendReply, MemberId, Message } from '../../../src/server/raft/message.ts';
import type { Coverage } from '../coverage.ts';
import type { DiskImage } from '../disk_image.ts';
import type { Instance } from '../instance.ts';
import { holds } from '../violation.ts';
import type { ElectionChecker } from './elections.ts';

/** L9: an instance acknowledges nothing that is not durable. */
export class DurabilityChecker {
  readonly #images: ReadonlyMap<MemberId, DiskImage>;
  readonly #elections: ElectionChecker;
  readonly #coverage: Coverage;

  constructor(
    images: ReadonlyMap<MemberId, DiskImage>,
    elections: ElectionChecker,
    coverage: Coverage,
  ) {
    this.#coverage = coverage;
    this.#images = images;
    this.#elections = elections;
  }

  /** The messages leave the instance. */
  sending(instance: Instance, messages: readonly Message[]): void {
    // The platform falsely confirms the writes of an unfenced instance. The other members reject
    // its messages.
    if (instance.unfenced) return;
    for (const message of messages) this.#check(instance, message);
  }

  #check(instance: Instance, message: Message): void {
    const { from, to, term } = message;
    const image = this.#images.get(from);
    if (image === undefined) return;
    // These mean the same from any instance, and a new one may send them while it writes its epoch.
    const isOfAnyInstance = ['vote', 'wake', 'quorumRead', 'quorumReadReply'].includes(
      message.type,
    );
    const known = image.epoch + Number(isOfAnyInstance) >= message.epoch;
    holds(
      known,
      'L9',
      () => `${instance.name} speaks as epoch ${message.epoch} before its disk knows it`,
    );
    if (message.type === 'vote' && !message.pre) {
      // The former leader may ask early, with nothing but durable entries. E1 checks its own vote.
      const hasLed = image.load().leader === from && image.hardState.term === term - 1;
      const isEarly = hasLed && image.termAt(message.lastIndex) === message.lastTerm;
      if (isEarly) this.#coverage.add('earlyVoteRequests');
      holds(
        isEarly || instance.state === 'superseded' || this.#elections.isVoteSafe(from, term, from),
        'L9',
        () => `${instance.name} asks for votes in term ${term} before its own is durable`,
      );
    } else if (message.type === 'voteReply' && message.granted && !message.pre) {
      this.#elections.votes(from, term, to);
      const durable = this.#elections.isVoteSafe(from, term, to);
      holds(
        durable,
        'L9',
        () => `${instance.name} votes for ${to} in term ${term} before that is durable`,
      );
    } else if (message.type === 'appendReply' && message.accepted) {
      const durable =
        this.#elections.durableTerm(from) >= term && holdsLog(instance, image, message);
      holds(durable, 'L9', () => {
        return `${instance.name} acknowledges ${message.index} in term ${term}, durable are ${image.lastIndex} and term ${this.#elections.durableTerm(from)}`;
      });
    }
  }
}

/**
 * Whether the durable log matches the instance's log up to the index. It may instead end in a later
 * term: when the instance appended entries and replaced them in the same turn, only the replacement
 * was written.
 */
function holdsLog(instance: Instance, image: DiskImage, { index, term }: AppendReply): boolean {
  if (index <= image.snapshot.index) return true;
  if ((image.termAt(image.lastIndex) ?? 0) > term) return true;
  if (index > image.lastIndex) return false;
  const { live } = instance.disk;
  // Beyond the end of the log, its last term counts: a later leader has truncated it there.
  const inMemory = live.termAt(Math.min(index, live.lastIndex)) ?? 0;
  // A later leader has replaced the entry in memory. That write follows this one.
  return inMemory > term || index <= live.snapshot.index || inMemory === image.termAt(index);
}
