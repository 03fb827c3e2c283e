import { setTimeout as sleep } from 'node:timers/promises';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  KV,
  Lease,
  Maintenance,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { concatBytes } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { chance, pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { checkHistory } from './check_history.ts';
import { useDeadline } from './deadlines.ts';
import { CallError, type Door } from './doors/door.ts';
import { DOORS, type DoorName } from './doors/doors.ts';
import { History } from './history.ts';
import { ALL, DATA, prefixRange, uniquePut } from './keys.ts';
import { useReadLeases } from './leased_reads.ts';
import { NearReads } from './near_reads.ts';
import { attempt, ends, eventually, insist, PATIENCE_MS } from './patience.ts';
import type { Replay } from './replay.ts';
import type { Site } from './site.ts';
import { ViewReads } from './view_reads.ts';
import { visit } from './visitor.ts';
import { Watcher, type WatcherOptions } from './watcher.ts';
import { type Client, LEASE_SECONDS_MAX, Workload } from './workload.ts';

export interface Surroundings {
  readonly site: Site;
  readonly prng: Prng;
  readonly log: (line: string) => void;
  /** Ends the run from a task in the background. */
  readonly fail: (error: unknown) => void;
}

/** The clients of a cluster and their history, from its start or a restore to the next restore. */
export class Scene {
  readonly site: Site;
  readonly prng: Prng;
  readonly log: (line: string) => void;
  readonly replay: Replay;
  readonly history: History;
  readonly workload: Workload;
  readonly nearReads: NearReads;
  readonly viewReads: ViewReads;
  /** The watchers of all keys. */
  readonly watchers: readonly Watcher[];
  /** The members whose data the test has deleted. The cluster lists them as CORRUPT. */
  readonly wiped = new Set<bigint>();
  readonly #fail: (error: unknown) => void;
  /** What the scene has opened. */
  readonly #closers: (() => unknown)[] = [];
  #load: { stopping: AbortController; loops: Map<string, Promise<void>> } | null = null;

  constructor({ site, prng, log, fail }: Surroundings, replay: Replay) {
    this.site = site;
    this.prng = prng;
    this.log = log;
    this.#fail = fail;
    this.replay = replay;
    this.history = new History(replay.revision, replay.leasedKeys);
    this.history.compactRevision = replay.revision > 1 ? replay.revision : -1;
    this.workload = new Workload(this.history, prng, site.plan.valueBytesMax);
    this.nearReads = new NearReads(site, this.history);
    this.viewReads = new ViewReads(site);
    this.watchers = site.plan.watches.map((transport, i) => {
      const flags = { prevKv: chance(prng, 0.6), fragment: chance(prng, 0.4) };
      // The gateway takes a watch that names no member to a replica.
      const isPinned = !site.plan.hasReplicas || i % 2 === 1;
      const target = site.target(i % site.plan.size, 'user', isPinned);
      const isSlow = i > 0 && chance(prng, 0.4);
      return this.watch({ transport, target, request: { ...prefixRange(ALL), ...flags }, isSlow });
    });
  }

  watch(options: WatcherOptions): Watcher {
    const watcher = new Watcher(this.history, options, this.log).start();
    this.#closers.push(() => watcher.stop());
    return watcher;
  }

  /** @param isPinned false: the gateway may choose another member */
  client(member: number, doorName: DoorName = 'json', isPinned = true): Client {
    const target = this.site.target(member, 'user', isPinned);
    const door = DOORS[doorName](target);
    this.#closers.push(() => door.close());
    const call: Door['call'] = (...args) => {
      assert(!this.site.shape.isClosed, 'the run is over');
      return door.call(...args);
    };
    return { name: `${doorName} at ${target.member ?? target.url}`, door: { ...door, call } };
  }

  /** A client of any door of the run, at any member. */
  anyClient(): Client {
    const { members, plan } = this.site;
    return this.client(pick(this.prng, members), pick(this.prng, plan.doors), false);
  }

  startLoad(): void {
    if (this.#load !== null) return;
    const stopping = new AbortController();
    const { signal } = stopping;
    const loop = (
      pauseMs: number,
      step: (client: Client) => Promise<unknown>,
      client = this.anyClient(),
    ) => {
      const run = async () => {
        while (!signal.aborted) {
          const isDone = (await attempt(step(client))) !== null;
          await sleep(intBetween(this.prng, 0, isDone ? pauseMs : 400));
        }
      };
      return run();
    };
    const { plan } = this.site;
    const useKeys = (client: Client) => this.workload.useKeys(client);
    const useLease = (client: Client) => this.workload.useLease(client, signal);
    const reader = this.anyClient();
    const loops = new Map<string, Promise<void>>();
    const add = (name: string, work: Promise<void>) => loops.set(name, work.catch(this.#fail));
    for (const [i, door] of plan.doors.entries()) {
      const client = this.client(i % plan.size, door, chance(this.prng, 0.3));
      add(`keys by ${client.name}`, loop(120, useKeys, client));
    }
    for (const number of [1, 2]) add(`leases ${number}`, loop(300, useLease));
    const useDeadlines = ({ door }: Client) => useDeadline(door, reader.door);
    add('deadlines', loop(300, useDeadlines));
    const makeRoom = () => this.makeRoom(pick(this.prng, this.site.members));
    add('compactions', loop(2_000, makeRoom));
    add('near reads', this.nearReads.run(signal));
    add('the view', this.viewReads.run(signal));
    if (plan.hasPresence)
      add('presence', visit(this.site.target(plan.seed % plan.size), this.history, signal));
    if (plan.hasReadLeases) add('read leases', useReadLeases(this.site, this.history, signal));
    this.#load = { stopping, loops };
  }

  /** Leaves the leases of the clients to expire. */
  async stopLoad(): Promise<void> {
    this.#load?.stopping.abort();
    const loops = [...(this.#load?.loops ?? [])];
    // A last step may itself wait that long, and then names its own problem.
    await Promise.all(loops.map(([name, loop]) => ends(`the load of ${name}`, loop, PATIENCE_MS)));
    this.#load = null;
  }

  /** V6: waits until a watcher has recorded every revision that a client has seen. */
  async recordsAll(): Promise<void> {
    const { history } = this;
    const { floor } = history;
    await eventually('V6', () => (history.complete >= floor ? null : `no watch has ${floor}`));
  }

  /** Compacts the revisions that the test has recorded. @throws CallError */
  async compact(member: number, physical = true): Promise<void> {
    const { history } = this;
    history.compactRevision = Math.max(history.compactRevision, history.complete);
    const revision = BigInt(history.complete);
    await this.site.operate(member, KV.method.compact, { revision, physical }).catch((error) => {
      if (error.code !== Code.outOfRange) throw error;
    });
  }

  /** Compacts, and does what the manual says after the alarm NOSPACE. @throws CallError */
  async makeRoom(member: number): Promise<void> {
    await this.compact(member);
    const { alarm, defragment } = Maintenance.method;
    const { alarms } = await this.site.operate(member, alarm, {});
    for (const raised of alarms) {
      if (raised.alarm === AlarmType.CORRUPT && this.wiped.has(raised.memberID)) continue;
      holds(raised.alarm === AlarmType.NOSPACE, 'S1', () => `member ${raised.memberID} is corrupt`);
      await this.history.call(this.client(member), KV.method.deleteRange, prefixRange(DATA));
      await this.site.operate(member, defragment, {});
      const { memberID, alarm: type } = raised;
      await this.site.operate(member, alarm, {
        action: AlarmRequest_AlarmAction.DEACTIVATE,
        memberID,
        alarm: type,
      });
    }
  }

  /** Repeats a write until it succeeds, with room made at this member. @throws Violation */
  write<T>(what: string, member: number, write: () => Promise<T>): Promise<T> {
    return insist(what, async () => {
      try {
        return await write();
      } catch (error) {
        const isFull = error instanceof CallError && error.code === Code.resourceExhausted;
        if (isFull) await this.makeRoom(member);
        throw error;
      }
    });
  }

  async put(member: number, key: string, bytes?: number, client = this.client(member)) {
    const put = () => this.history.call(client, KV.method.put, uniquePut(key, bytes));
    return this.write(`a put by ${client.name}`, member, put);
  }

  /** V5: every member takes a write. */
  async allServe(): Promise<void> {
    await Promise.all(this.site.members.map((member) => this.put(member, `${DATA}probe`)));
  }

  /** A5 and V6: leases end and watchers catch up, although the test sends no request. */
  async settlesAlone(): Promise<void> {
    const { history, watchers } = this;
    const problem = (): string | null => {
      const late = watchers.find(({ seen }) => seen < history.floor);
      if (late)
        return `${late.name} is at ${late.seen} of ${history.floor} (${late.endings.at(-1)})`;
      return history.leasedKeys.size > 0 ? `${[...history.leasedKeys]} still exist` : null;
    };
    await eventually('Y3', problem, 2_000 * LEASE_SECONDS_MAX);
  }

  /** Reads all keys at a member, in pages. The check of the history compares them. */
  async readAll(member: number, revision = 0): Promise<void> {
    const client = this.client(member);
    for (let { key, rangeEnd } = prefixRange(ALL); ; ) {
      const request = { key, rangeEnd, revision: BigInt(revision), limit: 5n };
      const read = () => this.history.call(client, KV.method.range, request);
      const { kvs, more } = await insist(`a read by ${client.name}`, read);
      const last = kvs.at(-1);
      if (!more || last === undefined) return;
      key = concatBytes([last.key, new Uint8Array(1)]);
    }
  }

  /** Ends the load, waits for the recovery, and checks the history. @throws Violation */
  async finish(): Promise<void> {
    const { site } = this;
    await this.stopLoad();
    await this.settlesAlone();
    await this.allServe();
    await eventually(
      'A5',
      async () => {
        const { leases } = await site.operate(0, Lease.method.leaseLeases, {});
        return leases.length === 0 ? null : `${leases.length} leases still exist`;
      },
      2_000 * LEASE_SECONDS_MAX,
    );
    for (const member of site.members) await this.readAll(member);
    await this.settlesAlone();
    await this.close();
    checkHistory(this.history, this.replay);
    this.nearReads.check(this.replay);
    this.viewReads.check(this.replay);
  }

  async close(): Promise<void> {
    this.#load?.stopping.abort();
    await Promise.all(this.#closers.splice(0).map((close) => close()));
  }
}
