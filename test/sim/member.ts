import { EtcdServer } from '../../src/server/member/etcd_server.ts';
import type { ClusterIdentity } from '../../src/server/member/identity.ts';
import { Node } from '../../src/server/member/raft_node/node.ts';
import { Readiness } from '../../src/server/member/raft_node/readiness.ts';
import type { MemberId } from '../../src/server/raft/message.ts';
import type { MemberConfig } from '../../src/server/settings/member_config.ts';
import type { ApplyResult } from '../../src/server/state/apply_result.ts';
import type { MemberInfo } from '../../src/server/state/member_table.ts';
import { ALL_KEYS } from '../../src/server/state/mvcc/key_range.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { mapKey } from '../../src/shared/lib/bytes.ts';
import { Single } from '../support/state/single.ts';
import type { DiskChange, DiskImage } from './disk_image.ts';
import { Instance, type InstanceMember, type Running } from './instance.ts';
import type { Network } from './network.ts';
import type { Observer } from './observer.ts';
import { CLUSTER, isWhole, type MemberPlan } from './plan.ts';
import { configOf, identityOf, VERSION_INDEX_BYTES } from './runtime.ts';
import { SimulatedObject } from './simulated_object.ts';
import type { World } from './world.ts';

/** The row of a cluster that uses all features. Without services, no leader raises the level. */
function latestVersion() {
  const single = new Single();
  single.enableFeatures();
  single.machine.flush();
  const [row] = single.store.scan('version', ALL_KEYS, 1);
  const { key, value } = must(row, 'a version');
  return { key: mapKey(key), value };
}

/** One member over the whole run. */
export class Member extends SimulatedObject<Instance> implements InstanceMember {
  readonly id: MemberId;
  readonly number: number;
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly site: InstanceMember['site'];
  readonly #network: Network;
  readonly #observer: Observer;
  readonly #founders: readonly MemberInfo[];

  constructor(
    world: World,
    network: Network,
    observer: Observer,
    site: InstanceMember['site'],
    plan: MemberPlan,
    founders: readonly MemberInfo[],
  ) {
    super(world, `m${Number(`0x${plan.id}`)}`, plan);
    this.#network = network;
    this.#observer = observer;
    this.site = site;
    this.id = plan.id;
    this.number = Number(`0x${plan.id}`);
    this.config = configOf(world.plan, `${CLUSTER}/${plan.id}`);
    this.identity = { ...identityOf(world.plan, plan.id), arrived: founders.length === 0 };
    this.#founders = founders;
    // Members fill up at different times, on which no result may depend. Complete ones would raise
    // NOSPACE, which the model lacks: test/integration/full_database.test.ts has those.
    if (!isWhole(world.plan)) this.durable.fullBytes = this.number * world.plan.fullBytes;
    if (isWhole(world.plan) || founders.length === 0) return;
    const { key, value } = latestVersion();
    this.durable.tables.version.put(key, value);
  }

  /** A complete member only stops its node, as deployed, so P4 finds a timer that it leaves. */
  removalReported(): void {
    const instance = isWhole(this.world.plan) ? this.current : null;
    if (instance !== null) this.current = null;
    this.retire();
    instance?.step('stops', null, () => instance.node.stop());
  }

  protected startFrom(live: DiskImage): void {
    const links = (self: Instance) => this.#network.linksOf(self);
    const instance = new Instance(this.world, this, live, this.#observer, links);
    this.current = instance;
    const { plan } = this.world;
    instance.start(() => (isWhole(plan) ? this.#whole(instance) : this.#plain(instance)));
  }

  protected madeDurable(changes: readonly DiskChange[]): void {
    this.#observer.durable(this.id, this.durable, changes);
  }

  /** Compacts slice by slice between other work, as the runtime of a member does. */
  #compactSoon(instance: Instance): void {
    this.world.afterAbout(this.world.plan.electionTimeoutMs / 4, () => {
      instance.step('compacts a slice', null, () => {
        if (instance.node.machine.compactSlice()) this.#compactSoon(instance);
      });
    });
  }

  /** Only the node: the consensus core and the state machine, without services, for speed. */
  #plain(instance: Instance): Running {
    const { plan } = this.world;
    const options = {
      memberId: this.id,
      initialMembers: this.#founders,
      heartbeatIntervalMs: plan.heartbeatIntervalMs,
      electionTimeoutMs: plan.electionTimeoutMs,
      quiesceAfterMs: plan.quiesceAfterMs,
      snapshotCount: plan.snapshotCount,
      snapshotCatchUpEntries: plan.snapshotCatchUpEntries,
      log: { bytesMax: plan.logBytesMax, transferBytesMax: 2 * plan.logBytesMax, segmentBytes: 0 },
      prng: instance.prng,
      stateMachine: {
        memory: { ...limits, versionIndexBytesMax: VERSION_INDEX_BYTES },
        needsPrevKv: () => false,
      },
      onMembers: () => this.#retireSoon(instance),
      onSoftState: () => this.#retireSoon(instance),
      onApplied: (result: ApplyResult) => {
        this.#observer.applied(instance, result);
        if (result.command.request.case === 'compaction') this.#compactSoon(instance);
      },
    };
    this.#compactSoon(instance);
    const node = new Node(options, instance);
    return { node, readiness: new Readiness(instance, node), runtime: null };
  }

  /**
   * A removed member stops when a remaining member notifies it. Until then, members that do not
   * know that the change is committed may need its vote (Raft thesis §4.2.2).
   */
  #retireSoon(instance: Instance): void {
    const { id, current } = this;
    if (this.world.plan.profile !== 'membership' || current !== instance) return;
    this.world.afterAbout(this.world.plan.electionTimeoutMs, () => {
      const { membership } = instance.node.machine;
      if (this.current !== instance || !membership.isRemoved(BigInt(`0x${id}`))) return;
      const leads = instance.node.soft.role === 'leader';
      if (!leads && this.#network.isKnownRemoved(id)) this.retire();
      else this.#retireSoon(instance);
    });
  }

  /** The complete member with its services, as deployed. */
  #whole(instance: Instance): Running {
    const runtime = new EtcdServer(instance, {
      applied: (result) => this.#observer.applied(instance, result),
      turnApplied: () => {},
      softState: () => {},
      quiescence: () => {},
    });
    return { node: runtime.node, readiness: runtime.readiness, runtime };
  }
}
