import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { FeedOutcome, FeedRequest, FollowRequest } from '../../../shared/api/feed.ts';
import { STALENESS_MS_MAX } from '../../../shared/api/freshness.ts';
import { isEnabled } from '../../../shared/config/features.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import { isSameSubscription } from '../../state/subscriptions.ts';
import { awaitVersion } from '../maintenance/await_version.ts';
import type { ReaderEnvironment } from '../raft_node/reader_node.ts';
import { originOf } from './feed_environment.ts';
import { batchAfter, type FeedSource } from './feed_source.ts';
import { SnapshotTransfers } from './snapshot_transfers.ts';

/** Responds to replicas, at any member or at the first replica of a location. */
export class Feed {
  readonly #environment: ReaderEnvironment;
  readonly #source: FeedSource;
  readonly #transfers: SnapshotTransfers;
  #originText: string | null = null;
  #servedMs = Number.NEGATIVE_INFINITY;

  constructor(environment: ReaderEnvironment, source: FeedSource) {
    this.#environment = environment;
    this.#source = source;
    this.#transfers = new SnapshotTransfers(environment, source.node);
  }

  /** Whether a replica has asked so recently that it will probably ask again. */
  get isRead(): boolean {
    return this.#environment.nowMs() < this.#servedMs + STALENESS_MS_MAX;
  }

  /** Call it after each applied entry. */
  applied(): void {
    this.#transfers.applied();
  }

  /** Only a defect throws. */
  async serve(request: FeedRequest): Promise<FeedOutcome> {
    try {
      return await this.#serve(request);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return { kind: 'unavailable', reason: error.message };
    }
  }

  async #serve(request: FeedRequest): Promise<FeedOutcome> {
    const environment = this.#environment;
    this.#originText ??= JSON.stringify(originOf(environment));
    const isForeign = request.kind === 'origin' || request.origin !== this.#originText;
    if (isForeign || this.#obstacle !== null) {
      // The replica deletes its data on these responses, so they need a read index.
      await awaitVersion(environment, this.#source.node, (version) =>
        isEnabled('replicas', version.featureLevel),
      );
      const reason = this.#obstacle;
      if (reason !== null) return { kind: 'refused', reason };
      if (isForeign) return { kind: 'origin', origin: originOf(environment) };
    }
    this.#servedMs = environment.nowMs();
    if (request.kind === 'follow') return this.#follow(request);
    if (request.kind === 'chunk') return this.#transfers.read(request.transferId, request.sequence);
    await this.#source.renew(request.tokenDigest);
    return { kind: 'renewed' };
  }

  /** Why the cluster can have no replicas now; null if it can. */
  get #obstacle(): string | null {
    const { machine } = this.#source.node;
    const { config, named } = this.#environment;
    if (config.replicas.locations.length === 0) return 'EDGETCD_REPLICAS is not set';
    if (!machine.supports('replicas')) return 'not all members have a release that knows replicas';
    if (named?.isIncomplete) return 'the cluster is a copy that does not have all keys yet';
    return this.#source.sizeObstacle();
  }

  async #follow(request: FollowRequest): Promise<FeedOutcome> {
    const { index, ageMsMax, subscription } = request;
    const source = this.#source;
    if (subscription !== null) {
      const kept = await source.subscribe(subscription);
      if (!isSameSubscription(kept, subscription))
        return { kind: 'superseded', number: kept.number };
    }
    const ageMs = ageMsMax > 0 ? source.ageMs(ageMsMax) : Number.POSITIVE_INFINITY;
    const isProven = ageMs < ageMsMax;
    if (!isProven) await this.#barrier();
    if (request.wantsReadLease) source.leaseWanted();
    if (index + 1 < source.firstIndex) return { kind: 'compacted' };
    const batch = batchAfter(this.#environment, source, index);
    if (batch === null) throw EtcdError.of('stopped');
    return { kind: 'entries', batch, ageMs: isProven ? ageMs : 0 };
  }

  #barrier(): Promise<void> {
    const timeoutMs = requestTimeoutMs(this.#environment.config.electionTimeoutMs);
    return new Promise((resolve, reject) => {
      this.#source.node.barrier(timeoutMs, (error) => (error ? reject(error) : resolve()));
    });
  }
}
