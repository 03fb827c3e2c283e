import type { CommandRequest } from '../../../shared/api/command.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Subscription } from '../../../shared/api/feed.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import { replaces } from '../../state/subscriptions.ts';
import type { Node } from '../raft_node/node.ts';
import type { ReaderEnvironment } from '../raft_node/reader_node.ts';
import type { SealKeeper } from '../read_lease/seal_keeper.ts';
import type { FeedSource } from './feed_source.ts';
import { SizeLimit } from './size_limit.ts';

/** A member as the parent of replicas. Their subscriptions are in the replicated state. */
export class MemberSource implements FeedSource {
  readonly node: Node;
  readonly leaseWanted: () => void;
  readonly #environment: ReaderEnvironment;
  readonly #sizeLimit: SizeLimit;

  constructor(
    environment: ReaderEnvironment,
    node: Node,
    sealKeeper: Pick<SealKeeper, 'leaseWanted'>,
  ) {
    this.leaseWanted = () => sealKeeper.leaseWanted();
    this.node = node;
    this.#environment = environment;
    this.#sizeLimit = new SizeLimit(environment, node);
  }

  get firstIndex(): number {
    return this.node.status.raft.firstIndex;
  }

  get isPushing(): boolean {
    return this.node.soft.role === 'leader';
  }

  get subscriptions(): readonly Subscription[] {
    return this.node.machine.subscriptions.open;
  }

  /** The isolates behind a replica need the rest of the bound, so a member takes a new proof. */
  ageMs(): number {
    return Number.POSITIVE_INFINITY;
  }

  sizeObstacle(): string | null {
    return this.#sizeLimit.obstacle();
  }

  async subscribe(subscription: Subscription): Promise<Subscription> {
    const { replica, number, prefixes } = subscription;
    const kept = () => this.node.machine.subscriptions.get(replica);
    if (this.node.machine.supports('replicas') && replaces(subscription, kept())) {
      const fields = { replica, number: BigInt(number), prefixes: [...prefixes] };
      const value = { $typeName: 'edgetcd.ReplicaSubscribe', ...fields } as const;
      await this.#propose({ case: 'replicaSubscribe', value });
    }
    const recorded = kept();
    if (recorded === null) throw EtcdError.of('notCapable');
    return recorded;
  }

  renew(tokenDigest: Uint8Array): Promise<void> {
    const ttlMs = BigInt(this.#environment.config.auth.tokens.ttlMs);
    const value = { $typeName: 'edgetcd.AuthTokenRenew', tokenDigest, ttlMs } as const;
    return this.#propose({ case: 'authTokenRenew', value });
  }

  /** The state shows whether the command had an effect. */
  #propose(request: CommandRequest): Promise<void> {
    const timeoutMs = requestTimeoutMs(this.#environment.config.electionTimeoutMs);
    return new Promise((resolve, reject) => {
      this.node.propose(request, timeoutMs, ({ error }) => (error ? reject(error) : resolve()));
    });
  }
}
