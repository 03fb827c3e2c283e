import { setTimeout as sleep } from 'node:timers/promises';
import { portIsFree } from '../src/node/supervisor/ports.ts';
import { type Probe, probeMember } from '../src/node/supervisor/probe.ts';
import { must } from '../src/shared/lib/assert.ts';
import { dial } from './dial.ts';

const readyWithinMs = 60_000;
const probeTimeoutMs = 2_000;

export interface BenchMember {
  readonly name: string;
  readonly url: string;
  /** The port of its Worker, which bypasses the Node front. */
  readonly ownUrl?: string;
  /** Its process, if the benchmark started it. */
  readonly pid: number | null;
}

/**
 * A cluster under load. The leader is first, so that both systems are measured in the same order.
 */
export interface System {
  /** The rival is etcd, or another checkout. */
  readonly name: 'ours' | 'rival';
  readonly members: readonly BenchMember[];
  /** The process in front of the members to which clients connect, if there is one. */
  readonly front?: Pick<BenchMember, 'name' | 'pid'>;
  /** The data of all members, if the benchmark started them. */
  readonly dataDir?: string;
  /** Stops the processes of the system and removes its data. */
  stop(): Promise<void>;
}

/** A cluster that is already running and that the benchmark does not stop. */
export async function runningSystem(urls: readonly string[], signal: AbortSignal): Promise<System> {
  const members = urls.map((url, i) => ({ name: `m${i + 1}`, url, pid: null }));
  return { name: 'ours', members: await leaderFirst(members, signal), stop: async () => undefined };
}

/**
 * Waits until every member serves and knows a leader.
 * @returns the members, the leader first; in the given order if none of them leads, such as a
 * single endpoint in front of all members
 * @throws on a timeout, with the late member and the reason
 */
export async function leaderFirst(
  members: readonly BenchMember[],
  signal: AbortSignal,
): Promise<BenchMember[]> {
  const deadlineMs = performance.now() + readyWithinMs;
  for (;;) {
    signal.throwIfAborted();
    const probes = await Promise.all(
      members.map(({ url }) => probeMember(url, probeTimeoutMs, (to) => dial(to))),
    );
    const late = probes.findIndex(({ state }) => state !== 'ready');
    if (late < 0) {
      const leads = probes.map((probe) => probe.state === 'ready' && isLeader(probe));
      return [...members.filter((_, i) => leads[i]), ...members.filter((_, i) => !leads[i])];
    }
    if (performance.now() > deadlineMs) throw lateMember(members[late], probes[late]);
    await sleep(100, undefined, { signal });
  }
}

function isLeader(probe: Extract<Probe, { state: 'ready' }>): boolean {
  return probe.memberId === probe.leaderId;
}

function lateMember(member: BenchMember | undefined, probe: Probe | undefined): Error {
  const { name, url } = must(member, 'a member is late');
  const reason = probe !== undefined && probe.state !== 'ready' ? probe.reason : 'no reason';
  return new Error(`${name} (${url}) does not serve after ${readyWithinMs / 1_000} s: ${reason}`);
}

/**
 * A first port from which all derived ports are free. The furthest is 30,000 higher, but below the
 * ephemeral range, from which any connection of this machine may take a port. fetch refuses some
 * ports from 1,719 on. `BENCH_PORT` says where the search begins instead.
 */
export async function findFirstPort(portsFrom: (first: number) => number[]): Promise<number> {
  const spread = (process.pid % 20) * 20;
  const given = Number(process.env['BENCH_PORT']);
  const end = given ? given + 100 : 1_700;
  for (let first = given || 1_200 + spread; first < end; first += 7) {
    const free = await Promise.all(portsFrom(first).map((port) => portIsFree(port)));
    if (free.every(Boolean)) return first;
  }
  throw new Error('no free ports');
}
