import type { KeyValue } from '../../../src/shared/api/gen/kv_pb.ts';
import { KV, Lease } from '../../../src/shared/api/gen/rpc_pb.ts';
import { mapKey, utf8 } from '../../../src/shared/lib/bytes.ts';
import { intBetween } from '../../../src/shared/lib/prng.ts';
import type { Cluster } from '../cluster.ts';
import type { Instance } from '../instance.ts';
import { chance, pick } from '../random.ts';
import { callMethod } from '../runtime.ts';
import { holds } from '../violation.ts';
import type { Scene } from './scene.ts';
import type { Goal, Workload } from './workload.ts';

/** A few keys split a row of the index, and fill a command. */
export const DEADLINE_LIMITS = { deadlineRowBytes: 30, expiriesPerCommand: 3, sweepMs: 3_000 };

const CLIENTS = 4;
const TTL_MS_MAX = 3_000;
const ALL = { key: utf8('a'), rangeEnd: utf8('z') };

/**
 * Clients that give keys deadlines, among the keys that the clients of every run change, and read
 * them at any member. The model checks the writes.
 */
export class DeadlineWorkload implements Workload {
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  #values = 0;
  /** Every member's clock passes this time within one TTL after the faults. */
  #lastMs = 0;

  constructor(scene: Scene, cluster: Cluster) {
    this.#scene = scene;
    this.#cluster = cluster;
  }

  start(): void {
    for (let i = 0; i < CLIENTS; i++) this.#next();
  }

  /** The clocks agree again, because a follower wakes at each sweep that its leader skips. */
  async finish(): Promise<void> {
    this.#cluster.alignWallClocks();
    this.#lastMs = TTL_MS_MAX + (this.#cluster.members[0]?.wallClockMs() ?? 0);
  }

  /** D2: an overdue key is deleted without a request that meets it. */
  get goals(): readonly Goal[] {
    const { model } = this.#cluster.checkers.committed;
    const missing = () => {
      const [left] = model.overdue(ALL.key, ALL.rangeEnd, this.#lastMs);
      return left ? `expiry of ${left.key}` : null;
    };
    return [{ invariant: 'D2', missing, extraMs: 2 * (TTL_MS_MAX + DEADLINE_LIMITS.sweepMs) }];
  }

  #next(): void {
    const scene = this.#scene;
    scene.later(scene.world.plan.electionTimeoutMs / 2, () => {
      this.#next();
      const instance = scene.choose();
      if (instance === null) return;
      // No other client names the keys that begin with d.
      const key = utf8(`${pick(scene.prng, ['k', 'd'])}${intBetween(scene.prng, 0, 9)}`);
      if (chance(scene.prng, 0.5)) this.#put(instance, key);
      else this.#read(instance, chance(scene.prng, 0.2) ? ALL : { key });
    });
  }

  #put(instance: Instance, key: Uint8Array): void {
    const { prng, context, world } = this.#scene;
    const ttlMs = BigInt(intBetween(prng, 1, TTL_MS_MAX));
    const put = { key, value: utf8(`timed ${++this.#values}`), ttlMs, prevKv: true };
    const check = this.#checker(instance);
    if (chance(prng, 0.7)) {
      return callMethod(instance, KV.method.put, put, context, ({ response }) => {
        if (response) world.coverage.add('deadlinesSet');
        if (response?.prevKv) check([response.prevKv]);
      });
    }
    const compare = [{ key, targetUnion: { case: 'version', value: 0n } as const }];
    const success = [{ request: { case: 'requestPut', value: put } as const }];
    callMethod(instance, KV.method.txn, { compare, success }, context, () => {});
  }

  #read(instance: Instance, keys: { key: Uint8Array; rangeEnd?: Uint8Array }): void {
    const { prng, context } = this.#scene;
    const freshness = chance(prng, 0.3) ? { maxStalenessMs: 60_000 } : undefined;
    const check = this.#checker(instance);
    callMethod(instance, KV.method.range, keys, { ...context, freshness }, ({ response }) => {
      check(response?.kvs ?? []);
      const ID = response?.kvs[0]?.lease ?? 0n;
      if (ID === 0n || !chance(prng, 0.2)) return;
      if (chance(prng, 0.5))
        callMethod(instance, Lease.method.leaseRevoke, { ID }, context, () => {});
      else instance.track(instance.runtime.leaseRenewer.renew(ID).then(ignore, ignore));
    });
  }

  /** D1: a call that begins now shows no key whose deadline has passed by its member's clock. */
  #checker(instance: Instance): (kvs: readonly KeyValue[]) => void {
    const { coverage } = this.#scene.world;
    const { model } = this.#cluster.checkers.committed;
    const [beganMs, jumps] = [instance.wallClockMs(), coverage.of('wallClockJumps')];
    return (kvs) => {
      if (coverage.of('wallClockJumps') > jumps) return;
      for (const { key, lease } of kvs) {
        holds(model.deadlineOf(lease) > beganMs, 'D1', () => {
          return `${instance.name} shows ${mapKey(key)} ${beganMs - model.deadlineOf(lease)} ms late`;
        });
      }
    };
  }
}

function ignore(): void {}
