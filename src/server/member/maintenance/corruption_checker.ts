import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ChecksumAt } from '../../state/meta.ts';
import { isComparable } from '../../state/outcome_checksum.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { otherMembers, raiseCorrupt, setClusterVersion } from './own_commands.ts';
import type { ChecksumRequest, StateChecksum } from './state_checksum.ts';
import { requestChecksum } from './state_checksum.ts';
import { hashKeys } from './state_hash.ts';

/** The interval of requests to a member that lags or is still hashing. */
const POLL_MS = 250;

/** The members that differ. `no majority`: members differ, but no majority agrees. */
export type Verdict = readonly MemberId[] | 'no majority';

/**
 * Returns the members that differ from a majority with equal checksums.
 * @param size of the cluster, including members without a checksum
 */
export function findDivergent(sums: ReadonlyMap<MemberId, number | null>, size: number): Verdict {
  const groups = new Map<number, MemberId[]>();
  for (const [member, sum] of sums) {
    if (sum !== null) groups.set(sum, [...(groups.get(sum) ?? []), member]);
  }
  if (groups.size <= 1) return [];
  const right = [...groups.values()].find((members) => 2 * members.length > size);
  if (right === undefined) return 'no majority';
  return [...groups.values()].filter((members) => members !== right).flat();
}

/**
 * Finds members whose state differs from that of the others. The leader compares
 *
 *  - the outcome checksum at one applied index, which costs one message per member, and detects
 *    commands with different outcomes;
 *  - at longer intervals a hash of all keys at one revision, which reads them all, and detects
 *    damaged rows.
 *
 * A difference raises the alarm CORRUPT: clients cannot change anything until an operator disarms
 * it.
 */
export class CorruptionChecker implements Part {
  readonly tasks = {
    keyComparison: { nextMs: () => this.#keysDueMs, run: () => this.#check() },
    outcomeComparison: { nextMs: () => this.#outcomesDueMs, run: () => this.#check() },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  /** The last comparison of keys by this member, by the wall clock. */
  #keysCompared: { readonly atMs: number; readonly revision: number };
  #isRecorded: boolean;
  #lastIndex = 0;
  #lastMs: number;
  #isComparing = false;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.#lastMs = environment.nowMs();
    const saved = environment.disk.loadValue('keyComparison');
    this.#isRecorded = saved !== null;
    const reader = saved && new BinaryReader(saved);
    if (reader) this.#keysCompared = { atMs: reader.varint(), revision: reader.varint() };
    else this.#keysCompared = { atMs: environment.wallClockMs(), revision: 0 };
  }

  /** Compares the outcomes of the last commands, which wakes no other member. */
  suspend(): void {
    if (!this.#isActive) return;
    this.#check();
    const { atMs, revision } = this.#keysCompared;
    if (!this.#isRecorded && this.#keysDueMs !== null) this.#record(atMs, revision);
  }

  get #isActive(): boolean {
    const { corruptCheckMs } = this.#environment.config;
    return corruptCheckMs > 0 && this.#isLeader && this.#others.length > 0;
  }

  get #keysDueMs(): number | null {
    const { atMs, revision } = this.#keysCompared;
    if (this.#node.machine.revision === revision || !this.#isActive) return null;
    return atMs + this.#environment.config.corruptCheckMs;
  }

  get #outcomesDueMs(): number | null {
    const { corruptCheckMs } = this.#environment.config;
    const dueMs = this.#lastMs + Math.min(limits.outcomeCheckMs, corruptCheckMs);
    return this.#environment.nowMs() >= dueMs && this.#isActive ? 0 : null;
  }

  get #isLeader(): boolean {
    return this.#node.soft.role === 'leader';
  }

  get #others(): readonly MemberId[] {
    return otherMembers(this.#environment, this.#node);
  }

  #check(): void {
    const { machine } = this.#node;
    this.#lastMs = this.#environment.nowMs();
    const withKeys = (this.#keysDueMs ?? Infinity) <= this.#environment.wallClockMs();
    // Without new entries the outcomes cannot differ.
    if (this.#isComparing || (!withKeys && machine.appliedIndex === this.#lastIndex)) return;
    this.#lastIndex = machine.appliedIndex;
    if (withKeys) this.#record(this.#environment.wallClockMs(), machine.revision);
    this.#isComparing = true;
    inBackground(
      this.compare(withKeys)
        .catch((error: unknown) => {
          const reason = messageOf(error);
          this.#environment.log('warn', `members could not be compared: ${reason}`);
        })
        .finally(() => {
          this.#isComparing = false;
        }),
    );
  }

  #record(atMs: number, revision: number): void {
    this.#keysCompared = { atMs, revision };
    this.#isRecorded = true;
    const record = new BinaryWriter(16).varint(atMs).varint(revision).finish();
    this.#environment.disk.saveValue('keyComparison', record);
  }

  /** Compares once. @param withKeys also compares a hash of all keys @throws EtcdError */
  async compare(withKeys: boolean): Promise<void> {
    const { machine } = this.#node;
    const index = machine.appliedIndex;
    const chain = machine.chainAt(index);
    const revision = withKeys ? machine.revision : 0;
    const peers = this.#others;
    const [own, ...others] = await Promise.all([
      withKeys ? hashKeys(this.#environment, this.#node, revision) : null,
      ...peers.map((peer) => this.#ask(peer, { index, revision })),
    ]);
    const mine = { chain, hash: own?.hash ?? null, pending: false, behind: false };
    const all = new Map<MemberId, StateChecksum | null>([
      [this.#environment.identity.memberId, mine],
    ]);
    for (const [i, peer] of peers.entries()) all.set(peer, others[i] ?? null);
    await this.#judgeOutcomes(all, chain, index);
    if (withKeys) await this.#judge(all, (one) => one.hash, `keys at revision ${revision}`);
  }

  /** During an upgrade, members compute outcome checksums differently or from different bases. */
  async #judgeOutcomes(
    all: ReadonlyMap<MemberId, StateChecksum | null>,
    own: ChecksumAt | null,
    index: number,
  ): Promise<void> {
    const comparable = (one: StateChecksum) =>
      one.chain !== null && own !== null && isComparable(one.chain, own) ? one.chain.value : null;
    await this.#judge(all, comparable, `outcomes up to index ${index}`);
    const chains = [...all.values()].flatMap((one) => (one?.chain ? [one.chain] : []));
    const isUpgraded = chains.every(({ definition }) => definition === own?.definition);
    if (chains.length < all.size || !isUpgraded) return;
    if (chains.every(({ base }) => base === own?.base)) return;
    await setClusterVersion(this.#environment, this.#node);
  }

  async #judge(
    all: ReadonlyMap<MemberId, StateChecksum | null>,
    sumOf: (checksum: StateChecksum) => number | null,
    what: string,
  ): Promise<void> {
    const sums = new Map([...all].map(([member, one]) => [member, one && sumOf(one)] as const));
    const accused = findDivergent(sums, all.size);
    if (accused.length === 0) return;
    const shown = [...sums].map(([member, sum]) => `${member}: ${sum}`).join(', ');
    this.#environment.log('error', `members differ in their ${what} (${shown})`);
    const members = accused === 'no majority' ? [null] : accused;
    // A leader that was deposed during the comparison raises no alarm.
    for (const member of members) await raiseCorrupt(this.#environment, this.#node, member);
  }

  /** Returns null if the peer does not respond. */
  async #ask(peer: MemberId, request: ChecksumRequest): Promise<StateChecksum | null> {
    const environment = this.#environment;
    const { comparisonLagMs, comparisonTimeoutMs } = limits;
    const timeoutMs = request.revision === 0 ? comparisonLagMs : comparisonTimeoutMs;
    const deadlineMs = environment.nowMs() + timeoutMs;
    let chain: ChecksumAt | null = null;
    try {
      for (;;) {
        const answer = await requestChecksum(environment.links, peer, request);
        // The peer may drop its checksum of the index while it hashes, so the first one is kept.
        chain ??= answer.chain;
        if (!answer.pending) return { ...answer, chain };
        if (environment.nowMs() >= deadlineMs) return { ...answer, chain, hash: null };
        await new Promise<void>((resolve) => environment.setTimer(resolve, POLL_MS));
      }
    } catch (error) {
      environment.log('info', `${peer} is not compared: ${messageOf(error)}`);
      return null;
    }
  }
}

type Hash = { readonly done: boolean; readonly hash: number | null };

/** Responds to a peer that compares: the checksums of this member at an index and a revision. */
export class ChecksumResponder {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  /** By revision, the oldest request first. */
  readonly #hashes = new Map<number, Hash>();

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
  }

  /** Responds at once, because a request to a peer must be short. The peer repeats it. */
  checksum({ index, revision }: ChecksumRequest): StateChecksum {
    const { machine } = this.#node;
    // The leader sends the request as soon as it has applied the entry itself.
    if (machine.appliedIndex < index || machine.revision < revision) {
      return { chain: null, hash: null, pending: true, behind: true };
    }
    const chain = index === 0 ? null : machine.chainAt(index);
    if (revision === 0) return { chain, hash: null, pending: false, behind: false };
    const { done, hash } = this.#hashAt(revision);
    return { chain, hash, pending: !done, behind: false };
  }

  #hashAt(revision: number): Hash {
    const known = this.#hashes.get(revision);
    if (known !== undefined) {
      // Rows may get damaged later, so the next comparison at this revision hashes again.
      if (known.done) this.#hashes.delete(revision);
      return known;
    }
    const [oldest] = this.#hashes.keys();
    if (this.#hashes.size >= limits.peerHashesMax && oldest !== undefined) {
      this.#hashes.delete(oldest);
    }
    const begun: Hash = { done: false, hash: null };
    this.#hashes.set(revision, begun);
    const finish = (hash: number | null) => {
      if (this.#hashes.has(revision)) this.#hashes.set(revision, { done: true, hash });
    };
    inBackground(
      hashKeys(this.#environment, this.#node, revision).then(
        ({ hash }) => finish(hash),
        // The revision is compacted, or the member stops.
        () => finish(null),
      ),
    );
    return begun;
  }
}
