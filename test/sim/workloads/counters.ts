import { create } from '@bufbuild/protobuf';
import { Code } from '../../../src/shared/api/errors/error.ts';
import { Counter } from '../../../src/shared/api/gen/counter_pb.ts';
import {
  IncrementRequestSchema,
  KV,
  type ResponseHeader,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import { chance, pick } from '../random.ts';
import { callMethod, type Outcome } from '../runtime.ts';
import { holds } from '../violation.ts';
import type { Scene } from './scene.ts';
import type { Workload } from './workload.ts';

const CLIENTS = 4;
const COUNTERS = ['n1', 'n2'].map(utf8);

/** One write of a client, over all its attempts. */
interface Write {
  readonly key: string;
  readonly counter: Uint8Array;
  /** Its result is then too large to stand beside its key. */
  readonly readsKeys: boolean;
  readonly since: number;
  /** Of the first response. */
  revision: bigint | null;
}

/**
 * Clients that increment counters under idempotency keys. They lose responses and repeat their
 * writes, some long afterwards, and some before the first attempt has arrived.
 */
export class CounterWorkload implements Workload {
  readonly goals = [];
  readonly #scene: Scene;
  #writes = 0;
  #seenRevision = 1;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  start(): void {
    for (let i = 0; i < CLIENTS; i++) this.#begin();
  }

  #begin(): void {
    const scene = this.#scene;
    const { prng, world } = scene;
    const { electionTimeoutMs } = world.plan;
    scene.later(electionTimeoutMs / 3, () => {
      const write: Write = {
        key: `write ${++this.#writes}`,
        counter: pick(prng, COUNTERS),
        readsKeys: chance(prng, 0.2),
        since: chance(prng, 0.1) ? 1 : this.#seenRevision,
        revision: null,
      };
      if (chance(prng, 0.3))
        scene.later(4 * electionTimeoutMs, () => this.#send(write, write.since));
      if (chance(prng, 0.9)) return this.#insist(write, 0);
      scene.later(4 * electionTimeoutMs, () => this.#send(write, 0));
      this.#insist(write, write.since);
    });
  }

  #insist(write: Write, since: number): void {
    const scene = this.#scene;
    const again = () =>
      scene.later(scene.world.plan.electionTimeoutMs / 3, () => this.#insist(write, write.since));
    scene.unlessLost((answered) => {
      this.#send(write, since, (isOver) =>
        answered(() => (isOver && chance(scene.prng, 0.8) ? this.#begin() : again())),
      );
    }, again);
  }

  #send(write: Write, since: number, ended: (isOver: boolean) => void = () => {}): void {
    const instance = this.#scene.choose();
    if (instance === null) return ended(false);
    const context = { ...this.#scene.context, idempotency: { key: write.key, since } };
    const done = ({ response, error }: Outcome<{ header?: ResponseHeader | undefined }>) => {
      if (response !== null) this.#succeeded(write, response.header?.revision ?? 0n);
      ended(error === null || error.code === Code.unknown);
    };
    const value = create(IncrementRequestSchema, { key: write.counter });
    if (!write.readsKeys)
      return callMethod(instance, Counter.method.increment, value, context, done);
    const success = [
      { request: { case: 'requestIncrement', value } as const },
      {
        request: { case: 'requestRange', value: { key: utf8('k'), rangeEnd: utf8('l') } } as const,
      },
    ];
    callMethod(instance, KV.method.txn, { success }, context, done);
  }

  /** S9, as a client sees it. The checker of the log also covers jumps of the clock. */
  #succeeded(write: Write, revision: bigint): void {
    this.#seenRevision = Math.max(this.#seenRevision, Number(revision));
    const { coverage } = this.#scene.world;
    write.revision ??= revision;
    const isExcused = coverage.of('wallClockJumps') > 0;
    holds(write.revision === revision || isExcused, 'S9', () => {
      return `${write.key} has the revisions ${write.revision} and ${revision}`;
    });
  }
}
