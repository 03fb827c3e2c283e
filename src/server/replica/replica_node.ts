import type { CommandRequest } from '../../shared/api/command.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import type { Batch, FeedOutcome, FeedRequest, Push, PushReply } from '../../shared/api/feed.ts';
import { nameInUrl } from '../../shared/api/placement/peer_url.ts';
import { FEATURE_LEVEL, isEnabled } from '../../shared/config/features.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import { assert } from '../../shared/lib/assert.ts';
import { inBackground } from '../../shared/lib/background.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { originOf } from '../member/feed/feed_environment.ts';
import { within } from '../member/feed/within.ts';
import { PendingReads } from '../member/raft_node/pending_reads.ts';
import { Proofs } from '../member/raft_node/proofs.ts';
import type { ReaderNode } from '../member/raft_node/reader_node.ts';
import type { SoftState } from '../raft/ready.ts';
import type { StateMachine } from '../state/state_machine.ts';
import type { ReplicaEnvironment } from './environment.ts';
import { Lag } from './lag.ts';
import { OwnSubscription } from './own_subscription.ts';
import { Parents } from './parents.ts';
import { type LogObserver, ReplicaLog } from './replica_log.ts';

export interface ReplicaObserver extends LogObserver {
  quiescenceChanged(isQuiescent: boolean): void;
  /** The replica or its parent cannot keep up, so a member would serve the watches sooner. */
  lagging(): void;
  /** The data is of no use. The node has stopped. */
  obsolete(reason: string): void;
}

/** A snapshot that is outdated on arrival this often shows that the replica cannot catch up. */
const SNAPSHOTS_MAX = 2;

/**
 * Stands in for the Raft node at a replica: it follows a parent instead of a leader. One round at a
 * time asks the parent for a proof, and fetches the entries or the snapshot up to its index. Rounds
 * run for reads that wait, and in advance while bounded reads arrive. Otherwise the node sleeps.
 */
export class ReplicaNode implements ReaderNode {
  readonly proofs = new Proofs();
  readonly log: ReplicaLog;
  readonly subscription: OwnSubscription;
  readonly wakeElectionMs = 0;
  readonly #environment: ReplicaEnvironment;
  readonly #observer: ReplicaObserver;
  readonly #origin: string;
  readonly #parents: Parents;
  readonly #reads = new PendingReads();
  readonly #lag = new Lag();
  #isQuiescent = true;
  #isStopped = false;
  #isFollowing = false;
  #isLoading = false;
  #wantsReadLease = false;
  #roundMs = Number.NEGATIVE_INFINITY;
  /** The smallest bound of recent reads, and when a read last had it. */
  #demand = { boundMs: 0, untilMs: Number.NEGATIVE_INFINITY };
  #awakeUntilMs = 0;

  constructor(environment: ReplicaEnvironment, observer: ReplicaObserver) {
    this.#environment = environment;
    this.#observer = observer;
    this.#origin = JSON.stringify(originOf(environment));
    this.log = new ReplicaLog(environment, observer, (work) => this.guard(work));
    this.subscription = new OwnSubscription(environment);
    this.#parents = new Parents(environment, () => [
      ...this.machine.members().map(({ peerUrls }) => nameInUrl(peerUrls[0] ?? '')),
      ...environment.config.members.map(({ name }) => name),
    ]);
  }

  get machine(): StateMachine {
    return this.log.machine;
  }

  get soft(): SoftState {
    return this.log.soft;
  }

  /** Whether the replica has no timer, so that the platform may evict it. */
  get isQuiescent(): boolean {
    return this.#isQuiescent;
  }

  /** The replica has no state yet, receives a snapshot, or lags. A member responds sooner. */
  get isLoading(): boolean {
    const isBehind = this.#lag.isLagging || this.log.isBehind;
    return this.#isLoading || isBehind || this.machine.appliedIndex === 0;
  }

  /** Infinity without a proof or a trusted reading of the clock. */
  get ageMs(): number {
    return this.proofs.ageMs(this.machine.appliedIndex, this.#environment.trustedNowMs());
  }

  /** For display only: it also takes a reading of the clock that may be held. */
  get estimatedAgeMs(): number {
    return this.proofs.ageMs(this.machine.appliedIndex, this.#environment.nowMs());
  }

  /** Calls back once all writes that completed before the call are applied here. */
  barrier(timeoutMs: number, done: (error: EtcdError | null) => void): void {
    if (this.#isStopped) return done(EtcdError.of('stopped'));
    this.#reads.add(this.#environment.nowMs() + timeoutMs, done);
    this.wake();
    // The reads of one event share a round.
    this.#environment.soon(() => this.#follow());
  }

  /** The renewal of a token is the only write of a replica. */
  propose(request: CommandRequest, timeoutMs: number, done: () => void): void {
    assert(request.case === 'authTokenRenew', 'a replica has proposed a write');
    inBackground(
      this.renew(request.value.tokenDigest).then(() => this.barrier(timeoutMs, done), done),
    );
  }

  /** Lets the cluster renew a simple token. @throws EtcdError */
  async renew(tokenDigest: Uint8Array): Promise<void> {
    await this.#ask({ kind: 'renew', origin: this.#origin, tokenDigest }).catch((error) => {
      throw unavailable(error);
    });
  }

  /** A read with this bound has arrived, so others will probably follow. */
  expectReads(boundMs: number): void {
    const nowMs = this.#environment.nowMs();
    const untilMs = nowMs + replicaLimits.idleMs;
    if (boundMs <= this.#demand.boundMs || nowMs >= this.#demand.untilMs) {
      this.#demand = { boundMs, untilMs };
    }
    this.wake(replicaLimits.idleMs);
  }

  /** The next request passes the wish for a read lease on. */
  leaseWanted(): void {
    this.#wantsReadLease = true;
  }

  /** @param isWatched a client or another replica depends on the pushes */
  async pushed(push: Push, isWatched: boolean): Promise<PushReply> {
    const { origin, batch, refusal } = push;
    this.wake();
    try {
      if (origin !== this.#origin) this.#discard('its parent has another cluster now');
      else if (refusal !== undefined) this.#discard(refusal);
      else if (push.isLagging) this.#observer.lagging();
      else if (isWatched) await this.#takePushed(push);
      else {
        this.subscription.end();
        await this.#saveSubscription();
        return { kind: 'ended' };
      }
      const isCompacted = batch.entries === null && this.machine.appliedIndex < batch.lastIndex;
      if (isCompacted) await new Promise((done) => this.barrier(replicaLimits.callTimeoutMs, done));
    } catch {
      return { kind: 'unavailable' };
    }
    if (this.#isStopped) return { kind: 'unavailable' };
    return { kind: 'applied', index: this.machine.appliedIndex };
  }

  /** Starts the timer, and keeps it for at least this long. */
  wake(forMs: number = replicaLimits.awakeMs): void {
    if (this.#isStopped) return;
    this.#awakeUntilMs = Math.max(this.#awakeUntilMs, this.#environment.nowMs() + forMs);
    if (!this.#isQuiescent) return;
    this.#isQuiescent = false;
    this.#environment.setTimer(() => this.#tick(), replicaLimits.tickMs);
    this.#observer.quiescenceChanged(false);
  }

  /** An error stops the replica: no instance may continue from a partial change. */
  guard<T>(work: () => T): T | null {
    try {
      return this.#isStopped ? null : work();
    } catch (error) {
      this.stop();
      this.#environment.fatal(error instanceof Error ? error : new Error(String(error)));
      return null;
    }
  }

  /** Fails all reads. The node writes no row after this. */
  stop(): void {
    this.#isStopped = true;
    this.#reads.failAll(EtcdError.of('stopped'));
  }

  #discard(reason: string): void {
    if (this.#isStopped) return;
    this.stop();
    this.#observer.obsolete(reason);
  }

  #tick(): void {
    if (this.#isStopped) return;
    const nowMs = this.#environment.nowMs();
    this.#reads.expire(nowMs, () => EtcdError.of('timeout'));
    if (this.#lag.check(nowMs)) this.#observer.lagging();
    this.#follow();
    if (this.#isFollowing || this.#lag.isWaiting || nowMs < this.#awakeUntilMs) {
      return void this.#environment.setTimer(() => this.#tick(), replicaLimits.tickMs);
    }
    this.#isQuiescent = true;
    this.log.checkpoint(true);
    this.guard(() => this.#observer.quiescenceChanged(true));
  }

  /** Starts a round if one is due. */
  #follow(): void {
    if (this.#isFollowing || this.#isStopped) return;
    const nowMs = this.#environment.nowMs();
    const id = this.#reads.startReadIndex(nowMs);
    const { boundMs, untilMs } = this.#demand;
    const renewalMs = boundMs * replicaLimits.renewalShare;
    if (id === null && (nowMs >= untilMs || nowMs < this.#roundMs + renewalMs)) return;
    this.#isFollowing = true;
    this.#roundMs = nowMs;
    // A member needs little time for a new proof. The first replica would need a round of its own.
    const mayShare = id === null && this.#environment.place.number > 0;
    inBackground(
      this.#round(mayShare ? 2 * Math.max(renewalMs, replicaLimits.tickMs) : 0)
        .then(
          (index) => id !== null && this.#reads.confirmed(id, index),
          (error: unknown) => this.#reads.failAll(unavailable(error)),
        )
        .then(() => {
          this.#isFollowing = false;
          this.#reads.applied(this.machine.appliedIndex);
          if (this.#reads.waitingCount > 0) this.#follow();
        }),
    );
  }

  /** @returns the index of a proof, which is applied by then @throws Error */
  async #round(ageMsMax: number): Promise<number> {
    let provenIndex = Number.POSITIVE_INFINITY;
    for (let snapshots = 0; this.machine.appliedIndex < provenIndex; ) {
      const subscription = this.subscription.wanted;
      await this.#saveSubscription();
      const requestedMs = this.#environment.nowMs();
      const { appliedIndex: index } = this.machine;
      const wishes = { ageMsMax, subscription, wantsReadLease: this.#wantsReadLease };
      this.#wantsReadLease = false;
      const reply = await this.#ask({ kind: 'follow', origin: this.#origin, index, ...wishes });
      if (reply.kind === 'entries') {
        const { batch, ageMs } = reply;
        await this.#take(batch, provenIndex);
        this.proofs.add(requestedMs - ageMs, batch.lastIndex, this.machine.appliedIndex);
        provenIndex = Math.min(provenIndex, batch.lastIndex);
      } else if (reply.kind === 'superseded') {
        this.subscription.supersede(reply.number);
      } else if (snapshots++ < SNAPSHOTS_MAX) {
        await this.#load();
      } else {
        throw new Error('the log is compacted faster than a snapshot arrives');
      }
    }
    return provenIndex;
  }

  async #saveSubscription(): Promise<void> {
    if (this.guard(() => this.subscription.save())) await this.log.durable();
  }

  async #takePushed({ batch, isAhead }: Push): Promise<void> {
    if (isAhead && batch.after > this.machine.appliedIndex) {
      await within(this.#environment, replicaLimits.reorderMs, this.log.reached(batch.after));
    }
    await this.#take(batch);
    // The watches may have taken long to resume, and get their progress when the replica sleeps.
    this.wake();
  }

  /**
   * A replica that applied commands of a later release would get another state.
   * @param indexMax the replica will not ask for the entries after this one
   */
  async #take(batch: Batch, indexMax = Number.POSITIVE_INFINITY): Promise<void> {
    const { featureLevel: level } = batch;
    if (level > FEATURE_LEVEL || !isEnabled('replicas', level)) {
      this.#discard(
        `the cluster has the feature level ${level}, and this release ${FEATURE_LEVEL}`,
      );
    }
    await this.log.append(batch);
    const wantedIndex = Math.min(batch.lastIndex, indexMax);
    this.#lag.took(this.machine.appliedIndex, wantedIndex, this.#environment.nowMs());
  }

  async #load(): Promise<void> {
    this.#isLoading = true;
    try {
      for (let transferId: string | null = null, sequence = 0; ; sequence++) {
        const reply = await this.#ask({
          kind: 'chunk',
          origin: this.#origin,
          transferId,
          sequence,
        });
        assert(reply.kind === 'chunk', 'the parent has sent no chunk');
        transferId = reply.transferId;
        if (reply.chunk === null) return await this.log.install(transferId);
        const isStaged = this.log.stage(transferId, sequence, reply.chunk, reply.stateBytes);
        assert(isStaged, 'a chunk is damaged, or the database has no room for it');
      }
    } finally {
      this.#isLoading = false;
    }
  }

  /** @throws Error unless a parent of the same cluster responds */
  async #ask(request: FeedRequest): Promise<FeedOutcome> {
    const reply = this.#isStopped ? null : await this.#parents.ask(request);
    if (reply?.kind === 'origin') this.#discard('the cluster was restored, replaced or changed');
    if (reply?.kind === 'refused') this.#discard(reply.reason);
    if (reply === null || this.#isStopped) throw new Error('it has stopped');
    if (reply.kind === 'unavailable') throw new Error(reply.reason);
    return reply;
  }
}

function unavailable(error: unknown): EtcdError {
  const text = `edgetcd: the replica cannot follow the cluster: ${messageOf(error)}`;
  return new EtcdError(Code.unavailable, text);
}
