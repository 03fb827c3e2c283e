import { create } from '@bufbuild/protobuf';
import { SealOpenSchema } from '../../../src/shared/api/gen/command_pb.ts';
import { AuthUserDeleteRequestSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { replicaLimits } from '../../../src/shared/config/reads/replicas.ts';
import { limits } from '../../../src/shared/config.ts';
import type { Clients } from '../clients.ts';
import type { Cluster } from '../cluster.ts';
import { EdgeNemesis } from '../edge/nemesis.ts';
import { chance, pick } from '../random.ts';
import { GUEST, USERS } from '../users.ts';
import { AdminWorkload } from './admin.ts';
import { Guest } from './guest.ts';
import { NearReader } from './near_reads.ts';
import type { Scene } from './scene.ts';
import { SealedWriter } from './sealed_writes.ts';
import { WatchWorkload } from './watches.ts';
import type { Goal, Workload } from './workload.ts';

/** A kept write, a wait for read leases and a push that is repeated all fit into this time. */
const SETTLING_MS = 10_000;
const LATE_OPEN_MS = 2_000;

/** Readers in isolates, watchers at replicas, writes under a seal, and in some runs users. */
export class EdgeWorkload implements Workload {
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  readonly #clients: Clients;
  readonly #nemesis: EdgeNemesis;
  readonly #writer: SealedWriter;
  readonly #watches: WatchWorkload;
  readonly #guests: readonly Guest[];

  constructor(scene: Scene, cluster: Cluster, clients: Clients) {
    const { world, prng } = scene;
    this.#scene = scene;
    this.#cluster = cluster;
    this.#clients = clients;
    this.#nemesis = new EdgeNemesis(world, cluster);
    this.#writer = new SealedWriter(scene, cluster);
    const choose = () => pick(prng, cluster.edge.replicas).current;
    this.#watches = new WatchWorkload(scene, cluster.checkers.watches, choose);
    const users = world.plan.edge?.hasUsers ? [GUEST, ...USERS] : [];
    this.#guests = users.map((name) => new Guest(scene, cluster, name));
  }

  start(): void {
    const [scene, cluster] = [this.#scene, this.#cluster];
    const { replicas, isolates } = cluster.edge;
    for (const replica of replicas) replica.start();
    const readers = isolates.map((isolate) => new NearReader(scene, cluster, isolate));
    const admins = this.#guests.length > 0 ? [new AdminWorkload(scene, this.#clients, true)] : [];
    this.#openLate(null);
    const parts = [this.#nemesis, this.#writer, this.#watches, ...readers, ...admins];
    for (const part of [...parts, ...this.#guests]) part.start();
  }

  /**
   * Leaves work behind that no later request will prompt. The replicas hibernate. The last changes
   * are committed while one replica is cut off. Then all members are reset in their sleep.
   */
  async finish(): Promise<void> {
    const { world, prng } = this.#scene;
    const { members, edge, network } = this.#cluster;
    const pass = (ms: number, done?: () => boolean) => world.run(world.nowUs + ms * 1000, done);
    const sleeps = () => members.every(({ current }) => current?.node.isQuiescent);
    this.#clients.stop();
    await pass(SETTLING_MS, () => this.#watches.missing() === null);
    await pass(SETTLING_MS, () => edge.replicas.every(({ current }) => current?.isIdle));
    for (const replica of edge.replicas) if (chance(prng, 0.7)) replica.hibernate();
    this.#nemesis.cutOff(pick(prng, edge.replicas));
    if (this.#guests.length > 0) this.#deleteGuest();
    else for (const isCovered of [false, true]) this.#writer.put(isCovered, 300);
    await pass(500);
    await pass(replicaLimits.callTimeoutMs, sleeps);
    if (sleeps()) {
      world.coverage.add('resetsInSleep');
      for (const member of members) member.crash();
      await pass(500);
    }
    network.healAll();
  }

  get goals(): readonly Goal[] {
    const { model } = this.#cluster.checkers.committed;
    const opened = () => (model.seal.phase === 'closing' ? 'opening of the seal' : null);
    const extraMs = SETTLING_MS + limits.pendingWatchdogMs;
    return [
      { invariant: 'V9', missing: opened, extraMs },
      ...this.#guests.map((guest) => ({
        invariant: 'V10',
        missing: () => guest.missing(),
        extraMs,
      })),
      { invariant: 'V6', missing: () => this.#watches.missing(), extraMs },
    ];
  }

  /** A member that was cut off may deliver its `SealOpen` after any number of later seals. */
  #openLate(opened: bigint | null): void {
    this.#scene.later(LATE_OPEN_MS, () => {
      const { phase, generation } = this.#cluster.checkers.committed.model.seal;
      const instance = this.#scene.choose();
      if (instance !== null && opened !== null) {
        const value = create(SealOpenSchema, { generation: opened });
        this.#clients.command(instance, { case: 'sealOpen', value }, () => {});
      }
      this.#openLate(phase === 'open' && generation > 0 ? BigInt(generation) : opened);
    });
  }

  #deleteGuest(): void {
    const instance = this.#scene.choose();
    const value = create(AuthUserDeleteRequestSchema, { name: GUEST });
    if (instance) this.#clients.command(instance, { case: 'authUserDelete', value }, () => {});
  }
}
