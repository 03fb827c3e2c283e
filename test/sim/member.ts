import { limits } from '../../src/config.ts';
import { must } from '../../src/lib/assert.ts';
import { mapKey } from '../../src/lib/bytes.ts';
import { intBetween } from '../../src/lib/prng.ts';
import type { MemberConfig } from '../../src/member/config/member_config.ts';
import type { ClusterIdentity } from '../../src/member/identity.ts';
import { Node } from '../../src/member/raft_node/node.ts';
import { Readiness } from '../../src/member/raft_node/readiness.ts';
import { EtcdServer } from '../../src/member/server/etcd_server.ts';
import type { MemberId } from '../../src/raft/message.ts';
import type { ApplyResult } from '../../src/state/apply_result.ts';
import type { MemberInfo } from '../../src/state/member_table.ts';
import { ALL_KEYS } from '../../src/state/mvcc/key_range.ts';
import { Single } from '../../src/state/testing/single.ts';
import type { DiskChange } from './disk_image.ts';
import { DiskImage } from './disk_image.ts';
import { Instance, type InstanceOwner, type Running } from './instance.ts';
import type { Network } from './network.ts';
import type { Observer } from './observer.ts';
import { isWhole, type MemberPlan } from './plan.ts';
import { chance, exponential } from './random.ts';
import { configOf, identityOf, VERSION_INDEX_BYTES } from './runtime.ts';
import { InjectedSyncError } from './signals.ts';
import type { World } from './world.ts';

const ALARM_RETRY_MS = 2_000;

/** The row of a cluster that uses all features. Without services, no leader raises the level. */
function latestVersion() {
  const single = new Single();
  single.enableFeatures();
  single.machine.flush();
  const [row] = single.store.scan('version', ALL_KEYS, 1);
  const { key, value } = must(row, 'a version');
  return { key: mapKey(key), value };
}

/** Writes that an instance has synced, until they are durable or lost. */
interface Transaction {
  readonly instance: Instance;
  readonly changes: readonly DiskChange[];
  readonly done: (error: Error | null) => void;
  durableAtUs: number;
  settled: boolean;
}

/** One member over the whole run: its durable rows, and the instances that start from them. */
export class Member implements InstanceOwner {
  readonly id: MemberId;
  readonly number: number;
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly clockRate: number;
  readonly clockOffsetMs: number;
  /** The state that survives a crash. */
  readonly durable = new DiskImage();
  current: Instance | null = null;
  /** Superseded instances that still run. */
  zombies: Instance[] = [];
  /** The disk is slower than usual by this factor. */
  diskFactor = 1;
  failNextSync = false;
  /** The member was removed from the cluster, never joined it, or has lost its disk. */
  retired = false;
  wallClockJumpMs = 0;
  readonly #world: World;
  readonly #network: Network;
  readonly #observer: Observer;
  readonly #founders: readonly MemberInfo[];
  #queue: Transaction[] = [];
  #wakeup = 0;
  /** Falsely confirmed syncs keep their order, too. */
  #pretendedUs = 0;

  constructor(
    world: World,
    network: Network,
    observer: Observer,
    plan: MemberPlan,
    founders: readonly MemberInfo[],
  ) {
    this.#world = world;
    this.#network = network;
    this.#observer = observer;
    this.id = plan.id;
    this.number = Number(`0x${plan.id}`);
    this.config = configOf(world.plan, plan.id);
    this.identity = identityOf(world.plan, plan.id);
    this.clockRate = plan.clockRate;
    this.clockOffsetMs = plan.clockOffsetMs;
    this.#founders = founders;
    if (isWhole(world.plan) || founders.length === 0) return;
    const { key, value } = latestVersion();
    this.durable.tables.version.put(key, value);
  }

  /** Starts a new instance from the durable rows. It supersedes an older one that still runs. */
  start(): void {
    if (this.retired) return;
    const { plan } = this.#world;
    const older = this.current;
    if (older !== null) this.#supersede(older);
    const live = this.durable.clone();
    const links = (self: Instance) => this.#network.linksOf(self);
    const instance = new Instance(this.#world, this, live, this.#observer, links);
    this.current = instance;
    instance.start(() => (isWhole(plan) ? this.#whole(instance) : this.#plain(instance)));
  }

  /**
   * Kill -9: the memory is lost, and with it most or all of the writes that the disk has not
   * confirmed.
   */
  crash(): void {
    const instance = this.current;
    if (instance === null) return;
    this.#world.note(instance.name, 'crashes');
    instance.kill();
    this.ended(instance);
  }

  /** Ends the member for good. */
  retire(): void {
    if (this.retired) return;
    this.retired = true;
    this.#world.note(`m${this.number}`, 'retires');
    for (const instance of [this.current, ...this.zombies]) {
      if (instance === null) continue;
      instance.kill();
      this.#dropTransactions(instance);
    }
    this.current = null;
  }

  ended(instance: Instance): void {
    this.zombies = this.zombies.filter((zombie) => zombie !== instance);
    this.#dropTransactions(instance);
    if (this.current !== instance) return;
    this.#world.coverage.add('crashes');
    this.current = null;
    const { faulty, plan } = this.#world;
    const downMs = faulty ? exponential(this.#world.prng, plan.electionTimeoutMs * 1.5) : 0;
    this.#world.after(downMs, () => {
      if (this.current === null) this.start();
    });
  }

  wallClockMs(): number {
    return 1_700_000_000_000 + Math.floor(this.#world.nowUs / 1000) + this.wallClockJumpMs;
  }

  setWakeup(atMs: number | null): void {
    const wakeup = ++this.#wakeup;
    if (atMs === null) return;
    const ring = () => {
      if (wakeup !== this.#wakeup || this.retired) return;
      const { current } = this;
      // The platform repeats an alarm until an instance has handled it.
      this.#world.after(ALARM_RETRY_MS, ring);
      current?.step('is woken', null, () => {
        if (wakeup !== this.#wakeup) return;
        const handled = () => {
          if (current.state === 'running' && wakeup === this.#wakeup) this.#wakeup++;
        };
        current.track(current.runtime.alarm().then(handled));
      });
    };
    this.#world.after(Math.max(0, atMs - this.wallClockMs()), ring);
  }

  sync(instance: Instance, changes: readonly DiskChange[], done: Transaction['done']): void {
    if (instance.diskFailed) return;
    if (instance.state === 'superseded') return this.#pretend(instance, done);
    const { prng, plan, faulty } = this.#world;
    const delayMs = exponential(prng, plan.syncMs) * (faulty ? this.diskFactor : 1);
    const last = this.#queue[this.#queue.length - 1];
    const earliestUs = last === undefined ? 0 : last.durableAtUs;
    const atUs = Math.max(this.#world.nowUs + Math.ceil(delayMs * 1000), earliestUs);
    const transaction = { instance, changes, done, durableAtUs: atUs, settled: false };
    this.#queue.push(transaction);
    this.#world.at(atUs, () => this.#settle(transaction));
  }

  /** Restores the disk's normal speed: pending transactions complete soon. */
  recoverDisk(): void {
    this.diskFactor = 1;
    this.failNextSync = false;
    const soonUs = this.#world.nowUs + 1_000;
    for (const transaction of this.#queue) {
      transaction.durableAtUs = Math.min(transaction.durableAtUs, soonUs);
      this.#world.at(soonUs, () => this.#settle(transaction));
    }
  }

  #settle(transaction: Transaction): void {
    if (transaction.settled) return;
    const { instance, done } = transaction;
    if (this.failNextSync && this.#world.faulty) {
      this.failNextSync = false;
      this.#world.coverage.add('syncFailures');
      instance.diskFailed = true;
      this.#dropTransactions(instance);
      instance.step('fails to sync', null, () => done(new InjectedSyncError('the disk refused')));
      return;
    }
    this.#makeDurable(transaction);
    instance.step('is durable', null, () => done(null));
  }

  #makeDurable(transaction: Transaction): void {
    transaction.settled = true;
    this.#queue = this.#queue.filter((other) => other !== transaction);
    for (const change of transaction.changes) this.durable.apply(change);
    this.#observer.durable(this.id, this.durable, transaction.changes);
  }

  /**
   * Transactions become durable in order. A crash keeps a prefix of the pending ones, without
   * confirming them.
   */
  #dropTransactions(instance: Instance): void {
    const open = this.#queue.filter((transaction) => transaction.instance === instance);
    const { prng, coverage, faulty } = this.#world;
    const kept = faulty && chance(prng, 0.3) ? intBetween(prng, 0, open.length) : 0;
    for (const [i, transaction] of open.entries()) {
      if (i < kept) {
        coverage.add('transactionsDurableButUnconfirmed');
        this.#makeDurable(transaction);
      } else {
        transaction.settled = true;
        if (transaction.changes.length > 0) coverage.add('crashesLosingTransactions');
      }
    }
    this.#queue = this.#queue.filter((transaction) => !transaction.settled);
  }

  #supersede(instance: Instance): void {
    this.#world.note(instance.name, 'is superseded');
    this.#world.coverage.add('instancesSuperseded');
    const waiting = this.#queue.filter((transaction) => transaction.instance === instance);
    this.#dropTransactions(instance);
    instance.state = 'superseded';
    this.zombies.push(instance);
    if (instance.unfenced) {
      for (const { done } of waiting) this.#pretend(instance, done);
      return;
    }
    // The platform rejects its pending writes some time later. Until then the instance does not
    // know that it was superseded.
    if (waiting.length === 0) return;
    this.#world.afterAbout(this.#world.plan.electionTimeoutMs, () => {
      if (!instance.alive) return;
      this.#world.note(instance.name, 'ends', 'its write was refused');
      instance.kill();
      this.ended(instance);
    });
  }

  /** Drops the writes of an unfenced instance, and falsely confirms them. */
  #pretend(instance: Instance, done: Transaction['done']): void {
    const latestUs = Math.max(this.#world.nowUs, this.#pretendedUs);
    const delayMs = exponential(this.#world.prng, this.#world.plan.syncMs);
    this.#pretendedUs = latestUs + Math.ceil(delayMs * 1000);
    this.#world.at(this.#pretendedUs, () => {
      instance.step('believes it durable', null, () => done(null));
    });
  }

  /** Compacts slice by slice between other work, as the runtime of a member does. */
  #compactSoon(instance: Instance): void {
    this.#world.afterAbout(this.#world.plan.electionTimeoutMs / 4, () => {
      instance.step('compacts a slice', null, () => {
        if (instance.node.machine.compactSlice()) this.#compactSoon(instance);
      });
    });
  }

  /** Only the node: the consensus core and the state machine, without services, for speed. */
  #plain(instance: Instance): Running {
    const { plan } = this.#world;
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
    if (this.#world.plan.profile !== 'membership' || current !== instance) return;
    this.#world.afterAbout(this.#world.plan.electionTimeoutMs, () => {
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
