import { intBetween, type Prng } from '../../../src/shared/lib/prng.ts';
import type { Cluster } from '../cluster.ts';
import { exponential, pick, pickWeighted } from '../random.ts';
import type { World } from '../world.ts';
import type { Replica } from './replica.ts';

const FAULTS = [
  ['crash', 2],
  ['crashAtCall', 2],
  ['supersede', 1],
  ['pause', 3],
  ['cutOff', 2],
  ['slowDisk', 1],
  ['failSync', 1],
] as const;

/** Injects faults into the replicas, beside those of the members. */
export class EdgeNemesis {
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #prng: Prng;

  constructor(world: World, cluster: Cluster) {
    this.#world = world;
    this.#cluster = cluster;
    this.#prng = world.fork();
  }

  start(): void {
    this.#world.after(exponential(this.#prng, this.#world.plan.faultIntervalMs), () => {
      if (!this.#world.faulty) return;
      const replica = pick(this.#prng, this.#cluster.edge.replicas);
      const kind = pickWeighted(this.#prng, FAULTS);
      this.#world.note('nemesis', kind, replica.name);
      this.#inject(kind, replica);
      this.start();
    });
  }

  /** The replica reaches no other object, but its clients still reach it. */
  cutOff(replica: Replica): void {
    const { members, edge, network } = this.#cluster;
    for (const { id } of [...members, ...edge.replicas]) {
      network.cut(id, replica.id);
      network.cut(replica.id, id);
    }
  }

  #inject(kind: (typeof FAULTS)[number][0], replica: Replica): void {
    const world = this.#world;
    const whileMs = pick(this.#prng, [100, 1_000, 2_000]) * this.#prng.next();
    switch (kind) {
      case 'crash':
        return replica.crash();
      case 'crashAtCall':
        if (replica.current) replica.current.crashAfterCalls = intBetween(this.#prng, 1, 10);
        return;
      case 'supersede':
        return replica.start();
      case 'pause':
        return replica.current?.pauseUntil(world.nowUs + Math.ceil(whileMs * 1000));
      case 'cutOff':
        this.cutOff(replica);
        return world.after(whileMs, () => world.faulty && this.#cluster.network.healAll());
      case 'slowDisk':
        replica.diskFactor = 30;
        return world.after(whileMs, () => (replica.diskFactor = 1));
      case 'failSync':
        replica.failNextSync = true;
    }
  }
}
