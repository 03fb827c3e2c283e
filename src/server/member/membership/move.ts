import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { SealPhase } from '../../../shared/api/gen/read_lease_pb.ts';
import { hostOf, isLocation } from '../../../shared/api/placement/location.ts';
import {
  locationsIn,
  type MoveStep,
  withReplaced,
} from '../../../shared/api/placement/move_plan.ts';
import {
  asLast,
  locationInUrl,
  nameInUrl,
  replacedInUrl,
} from '../../../shared/api/placement/peer_url.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { majoritySize } from '../../raft/quorum.ts';
import type { MembershipChange } from '../../state/member_commands.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idToUint64 } from '../identity.ts';
import type { Part } from '../part.ts';
import type { DirectoryEntry } from '../peers/member_directory.ts';
import type { Node } from '../raft_node/node.ts';
import { prepareAddition } from './addition.ts';
import type { ClusterMembership } from './cluster_membership.ts';
import type { LeadershipTransfer } from './leadership_transfer.ts';
import { checkRemove, isActive } from './reconfig_check.ts';

type Step = MoveStep<DirectoryEntry>;

/** The pause between two attempts at a step. */
const STEP_PAUSE_MS = 200;

/** The parts of a member that a move uses. */
export interface Mover {
  readonly environment: MemberEnvironment;
  readonly node: Node;
  readonly membership: ClusterMembership;
  readonly leadershipTransfer: LeadershipTransfer;
}

/**
 * Carries out the plan of a move (api/placement/move_plan.ts) while this member leads. Each step
 * follows from the applied members alone, so any later leader continues where this one has ended.
 */
export class Move implements Part {
  readonly tasks = {
    move: { nextMs: () => (this.#member.membership.moveStep ? 0 : null), run: () => this.#run() },
  };
  readonly #member: Mover;
  /** The commit index that the learner must reach next, and since when. */
  #round: { readonly index: number; readonly startMs: number } | null = null;
  /** When this leader first saw that a voter must make way for this newcomer. */
  #promoted: { readonly id: string; readonly atMs: number } | null = null;
  /** The seal at which writes of that voter may wait, and when this leader last saw it closing. */
  #closing: { readonly generation: number; readonly seenMs: number } | null = null;
  #problem = '';

  constructor(member: Mover) {
    this.#member = member;
  }

  get #isLeader(): boolean {
    return this.#member.node.guard(() => this.#member.node.soft.role === 'leader') ?? false;
  }

  async #run(): Promise<void> {
    const { environment, node, membership } = this.#member;
    const { electionTimeoutMs } = environment.config;
    for (;;) {
      // The read applies the changes of earlier leaders.
      const error = await new Promise((resolve) => node.barrier(electionTimeoutMs, resolve));
      const step = membership.moveStep;
      if (error !== null || step === null || !this.#isLeader) break;
      await this.#take(step).catch((problem: unknown) => this.#report(messageOf(problem)));
      await new Promise<void>((resolve) => environment.setTimer(resolve, STEP_PAUSE_MS));
    }
    this.#promoted = null;
    this.#round = null;
  }

  async #take(step: Step): Promise<void> {
    const { environment, node } = this.#member;
    const { newcomer } = step;
    if (step.kind === 'release') return this.#release(step.member);
    // After a downgrade, members of an earlier release could not read the plan.
    if (!node.machine.supports('moves')) {
      return newcomer.isLearner ? this.#remove(newcomer) : this.#release(newcomer);
    }
    switch (step.kind) {
      case 'promote':
        return this.#promote(newcomer);
      case 'remove':
        return this.#replace(step);
      case 'add': {
        const value = await prepareAddition(environment, [step.url], true);
        return this.#change({ case: 'memberAdd', value }, `added ${nameInUrl(step.url)}`);
      }
      case 'finish':
        return this.#isAtTarget(this.#self, step) ? this.#release(newcomer) : this.#handOver(step);
    }
  }

  /**
   * The learner catches up in rounds, until one takes less than an election timeout (Raft thesis
   * §4.2.1). etcd's rule, 90 % of the log, would let a learner vote that is minutes behind.
   */
  async #promote({ id, name }: DirectoryEntry): Promise<void> {
    const { environment, node } = this.#member;
    const { progress, commit } = node.status.raft;
    const memberId = idToUint64(id);
    const round = this.#round;
    if (round !== null && (progress.get(id)?.match ?? 0) < round.index) return;
    const nowMs = environment.nowMs();
    this.#round = { index: commit, startMs: nowMs };
    if (round === null || nowMs > round.startMs + environment.config.electionTimeoutMs) return;
    // A member publishes its name once it has applied its own addition.
    const hasStarted = node.machine.membership.all.some((m) => m.id === memberId && m.name !== '');
    if (!hasStarted || !isActive(environment, node, memberId)) return;
    const value = { $typeName: 'edgetcd.MemberPromote' as const, memberId };
    await this.#change({ case: 'memberPromote', value }, `promoted ${name}`);
  }

  async #replace(step: Extract<Step, { kind: 'remove' }>): Promise<void> {
    const { environment, node, membership } = this.#member;
    const { newcomer, voters } = step;
    if (!this.#hasMadeWay(newcomer)) return;
    const failed = voters.find(({ id }) => !isActive(environment, node, idToUint64(id)));
    const leaving = failed ?? voters[0];
    if (leaving === undefined) return;
    const staying = membership.directory.members.filter((m) => !m.isLearner && m !== leaving);
    const arrived = staying.filter((voter) => this.#isAtTarget(voter, step));
    const isHomeMoved = arrived.length >= majoritySize(staying.length);
    const self = this.#self;
    if (leaving === self || (isHomeMoved && !this.#isAtTarget(self, step))) {
      return this.#handOver(step);
    }
    checkRemove(environment, node, idToUint64(leaving.id));
    await this.#remove(leaving);
  }

  /**
   * The first voter sends its clients away after one election timeout, and has another one to
   * finish their calls: see cluster_membership.ts. For writes that wait for read leases, that time
   * begins when their seal opens. Later seals do not count, so that a move ends.
   */
  #hasMadeWay({ id }: DirectoryEntry): boolean {
    const { environment, node } = this.#member;
    const { electionTimeoutMs } = environment.config;
    const nowMs = environment.nowMs();
    if (this.#promoted?.id !== id) this.#promoted = { id, atMs: nowMs };
    const isEarly = nowMs < this.#promoted.atMs + 2 * electionTimeoutMs;
    const { phase, generation } = node.machine.seal.record;
    if (phase === SealPhase.CLOSING && (isEarly || generation === this.#closing?.generation)) {
      this.#closing = { generation, seenMs: nowMs };
    }
    return !isEarly && nowMs >= (this.#closing?.seenMs ?? -Infinity) + electionTimeoutMs;
  }

  #handOver({ newcomer }: Step): Promise<void> {
    const { environment, node, leadershipTransfer } = this.#member;
    // A leader takes no writes during a transfer.
    if (isActive(environment, node, idToUint64(newcomer.id))) {
      return leadershipTransfer.to(newcomer.id);
    }
    return Promise.reject(new Error(`${newcomer.name} does not respond`));
  }

  #remove({ id, name }: DirectoryEntry): Promise<void> {
    const value = { $typeName: 'edgetcd.MemberRemove' as const, memberId: idToUint64(id) };
    return this.#change({ case: 'memberRemove', value }, `removed ${name}`);
  }

  #release({ id, url }: DirectoryEntry): Promise<void> {
    const fields = { memberId: idToUint64(id), peerUrls: [withReplaced(url, [])] };
    const value = { $typeName: 'edgetcd.MemberUpdate' as const, ...fields };
    return new Promise((resolve, reject) => {
      this.#member.node.propose({ case: 'memberUpdate', value }, this.#timeoutMs, ({ error }) =>
        error ? reject(error) : resolve(),
      );
    });
  }

  async #change(change: MembershipChange, words: string): Promise<void> {
    const { environment, node } = this.#member;
    const error = await new Promise((resolve) => {
      node.proposeConfChange(change, this.#timeoutMs, (outcome) =>
        resolve(outcome.error ?? outcome.result.error),
      );
    });
    if (error) throw error;
    this.#round = null;
    environment.log('info', `the move has ${words}`);
  }

  #isAtTarget(member: DirectoryEntry | undefined, { newcomer, location }: Step): boolean {
    if (member === undefined || replacedInUrl(newcomer.url).includes(member.name)) return false;
    const { locations } = this.#member.environment.config;
    const own = locationInUrl(member.url) ?? locations.get(member.name) ?? '';
    return (isLocation(own) ? hostOf(own) : own) === location;
  }

  get #self(): DirectoryEntry | undefined {
    const { membership, environment } = this.#member;
    return membership.directory.members.find(({ id }) => id === environment.identity.memberId);
  }

  get #timeoutMs(): number {
    return requestTimeoutMs(this.#member.environment.config.electionTimeoutMs);
  }

  #report(problem: string): void {
    if (problem !== this.#problem)
      this.#member.environment.log('warn', `the move waits: ${problem}`);
    this.#problem = problem;
  }
}

/**
 * Checks a URL with the plan of a move, which a client wants to give to a member.
 * @param member that member: one that exists, or a new one
 * @throws EtcdError
 */
export function checkMove(
  mover: Mover,
  urls: readonly string[],
  member: { readonly id: string } | { readonly isLearner: boolean },
): void {
  const url = urls.find((each) => replacedInUrl(each).length > 0);
  if (url === undefined) return;
  const problem = urls.length > 1 ? 'its member must have one URL' : problemOf(mover, url, member);
  if (problem === null) return;
  throw new EtcdError(Code.failedPrecondition, `edgetcd: the move is not possible: ${problem}`);
}

function problemOf(
  { environment, node, membership }: Mover,
  url: string,
  member: Parameters<typeof checkMove>[2],
): string | null {
  const { jurisdiction, isFederated } = environment.config;
  const { members } = membership.directory;
  const { moveStep: step } = membership;
  const replaced = replacedInUrl(url);
  const location = locationInUrl(url) ?? '';
  if ('id' in member) {
    const { url: old = '' } = members.find(({ id }) => id === member.id) ?? {};
    if (url === asLast(old)) return null;
    const isPart = replaced.every((name) => replacedInUrl(old).includes(name));
    return isPart && withReplaced(old, replaced) === url ? null : 'an update may only shorten it';
  }
  if (isFederated) return 'with ETCD_NAME, the gateway serves only that member';
  if (!node.machine.supports('moves')) return 'a member runs an earlier release: upgrade it first';
  if (step !== null) return `the move to ${step.location} has not ended`;
  if (!member.isLearner) return 'its first member must be a learner';
  if (!isLocation(location) || hostOf(location) !== location) return `${location} hosts no objects`;
  if (jurisdiction !== null && !locationsIn(jurisdiction).includes(hostOf(location))) {
    return `${location} is outside the jurisdiction ${jurisdiction}`;
  }
  if (members.some(({ name }) => name === nameInUrl(url))) return 'its first member exists';
  const voters = members.filter(({ name, isLearner }) => !isLearner && replaced.includes(name));
  return voters.length === replaced.length
    ? null
    : `${replaced.join(', ')} must be distinct voters`;
}
