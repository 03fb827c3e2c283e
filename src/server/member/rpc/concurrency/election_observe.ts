import { create } from '@bufbuild/protobuf';
import type { CallContext } from '../../../../shared/api/call.ts';
import { EtcdError } from '../../../../shared/api/errors/error.ts';
import {
  Election,
  type LeaderRequest,
  type LeaderRequestSchema,
  LeaderResponseSchema,
} from '../../../../shared/api/gen/election_pb.ts';
import { limits } from '../../../../shared/config.ts';
import { ownBytes } from '../../../../shared/lib/bytes.ts';
import { hideStoreCode } from '../hide_store_code.ts';
import { range } from '../kv_service.ts';
import type { RunningMember } from '../running_member.ts';
import { type ResponseSink, type StreamRoute, type StreamSession, stream } from '../service.ts';
import { ownerRange } from './lock_queue_txns.ts';

/** etcd's Election.Observe: the current leader, then each new leader and each new value. */
export function observeElection(member: RunningMember): StreamRoute {
  return stream(Election.method.observe, (sink, context) => new Observer(member, sink, context));
}

/**
 * Sends the leader's key whenever it has changed. A slow reader skips intermediate changes and gets
 * the latest state.
 */
class Observer implements StreamSession<typeof LeaderRequestSchema> {
  readonly #member: RunningMember;
  readonly #sink: ResponseSink<typeof LeaderResponseSchema>;
  readonly #context: CallContext;
  #stop = () => {};
  #isClosed = false;
  #isDraining = false;
  /** The mod revision of the key that was sent last. Each change of the leader has another one. */
  #sentRevision = 0n;

  constructor(
    member: RunningMember,
    sink: ResponseSink<typeof LeaderResponseSchema>,
    context: CallContext,
  ) {
    this.#member = member;
    this.#sink = sink;
    this.#context = context;
  }

  receive({ name }: LeaderRequest): void {
    // A copy, because the stream outlives the frame that contains the request.
    this.#start(ownBytes(name)).catch((error) => this.#fail(error));
  }

  halfClosed(): void {}

  closed(): void {
    this.#isClosed = true;
    this.#stop();
  }

  /**
   * Sends the current leader after a linearizable read, so that it is not older than the request.
   */
  async #start(name: Uint8Array): Promise<void> {
    await this.#member.readable({ case: 'requestRange', value: ownerRange(name) }, this.#context);
    if (this.#isClosed) return;
    this.#watch(name);
    this.#sendLatest(name);
  }

  #watch(name: Uint8Array): void {
    const { key, rangeEnd } = ownerRange(name);
    this.#stop = this.#member.watches.watch(
      { key, rangeEnd },
      {
        events: () => this.#sendLatest(name),
        compacted: () => {
          this.#watch(name);
          this.#sendLatest(name);
        },
      },
    );
  }

  #sendLatest(name: Uint8Array): void {
    if (this.#isClosed || this.#isDraining) return;
    if (this.#sink.bufferedBytes > limits.streamHighWaterBytes) {
      this.#isDraining = true;
      this.#sink.drained(() => {
        this.#isDraining = false;
        this.#sendLatest(name);
      });
      return;
    }
    try {
      const { header, kvs } = range(this.#member, ownerRange(name), this.#context);
      const [kv] = kvs;
      if (!kv || kv.modRevision === this.#sentRevision) return;
      this.#sentRevision = kv.modRevision;
      this.#sink.send(create(LeaderResponseSchema, { header, kv }));
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    this.#sink.end(error instanceof EtcdError ? hideStoreCode(error) : EtcdError.of('internal'));
  }
}
