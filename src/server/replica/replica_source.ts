import type { Subscription } from '../../shared/api/feed.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import type { FeedSource } from '../member/feed/feed_source.ts';
import { decodeSubscriptions, encodeSubscriptions, replaces } from '../state/subscriptions.ts';
import type { ReplicaEnvironment } from './environment.ts';
import type { ReplicaNode } from './replica_node.ts';

/** A replica as the parent of the others in its location. Their subscriptions are in a row. */
export class ReplicaSource implements FeedSource {
  readonly node: ReplicaNode;
  readonly isPushing = true;
  readonly #environment: ReplicaEnvironment;
  readonly #changed: () => void;
  readonly #kept: Map<string, Subscription>;
  #durable: Promise<void> = Promise.resolve();

  /** @param changed called when the subscriptions have changed */
  constructor(environment: ReplicaEnvironment, node: ReplicaNode, changed: () => void) {
    this.node = node;
    this.#environment = environment;
    this.#changed = changed;
    const saved = decodeSubscriptions(environment.disk.loadValue('subscribers'));
    this.#kept = new Map(saved.map((subscription) => [subscription.replica, subscription]));
  }

  get firstIndex(): number {
    return this.node.log.firstIndex;
  }

  get subscriptions(): readonly Subscription[] {
    return [...this.#kept.values()].filter(({ prefixes }) => prefixes.length > 0);
  }

  /** The members decide that, and end this replica. */
  sizeObstacle(): null {
    return null;
  }

  /** A child accepts the age of two renewals. */
  ageMs(ageMsMax: number): number {
    this.node.expectReads(ageMsMax / (2 * replicaLimits.renewalShare));
    return this.node.ageMs;
  }

  /** The child's next proof takes this replica's own subscription to the members. */
  async subscribe(subscription: Subscription): Promise<Subscription> {
    for (const prefix of subscription.prefixes) this.node.subscription.widen(prefix);
    const before = this.#kept.get(subscription.replica) ?? null;
    const isNew = replaces(subscription, before);
    if (isNew) this.node.guard(() => this.#record(subscription));
    await this.#durable;
    return isNew || before === null ? subscription : before;
  }

  leaseWanted(): void {
    this.node.leaseWanted();
  }

  renew(tokenDigest: Uint8Array): Promise<void> {
    return this.node.renew(tokenDigest);
  }

  #record(subscription: Subscription): void {
    this.#kept.set(subscription.replica, subscription);
    this.#environment.disk.saveValue('subscribers', encodeSubscriptions([...this.#kept.values()]));
    this.#durable = this.node.log.durable();
    this.#changed();
  }
}
