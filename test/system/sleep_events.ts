import { setTimeout as sleep } from 'node:timers/promises';
import { KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { chance, pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { revisionOf } from './history.ts';
import { ALL, DATA, LEASED, prefixRange } from './keys.ts';
import { eventually, insist, PATIENCE_MS } from './patience.ts';
import type { Scene } from './scene.ts';
import { memberName } from './shapes/shape.ts';
import { QUIESCE_MS } from './site.ts';
import { COMPACTED, type Watcher, type WatcherOptions } from './watcher.ts';

/** An idle cluster is asleep after this time. */
const ASLEEP_MS = QUIESCE_MS + 2_000;
/** The runtime has evicted its objects after this time: sockets close, then ten seconds pass. */
export const EVICTED_MS = QUIESCE_MS + 17_000;
/** A lease that outlasts the way into sleep. */
const LEASE_SECONDS = 6;
/** What a restart of all members may add to such a lease, with the start of the processes. */
const RESTART_MS = 20_000;
/** The transports whose requests reach one chosen member in every shape. */
const PINNED = ['http', 'events', 'webSocket', 'session'] as const;

export async function fallAsleep(scene: Scene): Promise<void> {
  await scene.stopLoad();
  await scene.settlesAlone();
  await sleep(chance(scene.prng, 0.6) ? EVICTED_MS : ASLEEP_MS);
}

/** The followers have to end a lease although their leader is lost while all of them sleep. */
export async function loseSleepingLeader(scene: Scene): Promise<void> {
  const { site, prng, history } = scene;
  const [leader, follower] = await calmDown(scene);
  const request = prefixRange(ALL);
  const target = site.target(must(follower, 'the cluster has three members'));
  const watcher = await watchFromNow(scene, { transport: pick(prng, PINNED), target, request });
  const key = await abandonLease(scene, leader);
  await sleep(ASLEEP_MS);
  scene.log(`loses ${memberName(leader)}`);
  if (site.plan.shape === 'members' && chance(prng, 0.5)) await site.shape.kill(leader);
  else await site.shape.setLinks({ member: leader, kind: 'cut' });
  const ends = () => (history.leasedKeys.has(key) ? `${key} has outlived its leader` : null);
  await eventually('Y3', ends, 2_000 * LEASE_SECONDS);
  await watcher.stop();
  await site.shape.setLinks(null);
  await site.shape.start();
}

/** A sleeping follower has to notice that it is cut off, and later that it has missed writes. */
export async function cutOffSleeper(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  const [leader, follower] = await calmDown(scene);
  const member = must(follower, 'the cluster has three members');
  const options = { target: site.target(member), request: prefixRange(ALL) };
  const plain = await watchFromNow(scene, { ...options, transport: pick(prng, PINNED) });
  const strict = chance(prng, 0.5)
    ? await watchFromNow(scene, { ...options, transport: pick(prng, PINNED), requireLeader: true })
    : null;
  await sleep(ASLEEP_MS);
  scene.log(`cuts ${memberName(member)} off`);
  await site.shape.setLinks({ member, kind: 'cut' });
  const revision = revisionOf(await scene.put(leader, `${DATA}missed`));
  if (strict !== null) {
    await eventually('Y5', () =>
      strict.endings.length > 0 ? null : `${strict.name} goes on without a leader`,
    );
    await strict.stop();
    await eventually('Y5', async () => {
      const { status } = await site.request(member, '/health');
      return status === 200 ? `${memberName(member)} is healthy without a quorum` : null;
    });
  }
  await sleep(2 * ASLEEP_MS);
  await site.shape.setLinks(null);
  await eventually('Y3', () =>
    plain.seen >= revision ? null : `${plain.name} misses ${revision}`,
  );
  await plain.stop();
}

/** A lease has to end after a restart of all members, although no client connects to them. */
export async function restartAsleep(scene: Scene): Promise<void> {
  // A request would wake the members, so the test cannot poll. A busy machine gets a second try.
  const waitMs = 1_000 * LEASE_SECONDS + RESTART_MS;
  const hasEnded =
    (await endsAlone(scene, waitMs)) || (await endsAlone(scene, waitMs + PATIENCE_MS));
  holds(hasEnded, 'Y3', () => 'a lease has outlived a restart of all members');
}

/** A lease has to end although all members restart again before its TTL is over. */
export async function resets(scene: Scene): Promise<void> {
  const { site, history } = scene;
  const [leader] = await calmDown(scene);
  const key = utf8(await abandonLease(scene, leader));
  const { leaseClockSkewMs, leaseGraceMs } = limits;
  const lateMs = 2_000 * LEASE_SECONDS + leaseClockSkewMs + leaseGraceMs + RESTART_MS;
  const hasEnded = async () => {
    await site.shape.endAll('SIGKILL');
    await site.shape.start();
    const read = () => history.call(scene.client(leader), KV.method.range, { key });
    await insist('the first read', read);
    await sleep(250 * LEASE_SECONDS);
    const { count } = await insist('a read', read);
    return count === 0n ? null : 'restarts keep a lease alive';
  };
  await eventually('Y3', hasEnded, 1_000 * LEASE_SECONDS + lateMs);
}

/** Whether a lease is gone at the first request after a restart and this time. */
async function endsAlone(scene: Scene, waitMs: number): Promise<boolean> {
  const { site, history } = scene;
  const [leader] = await calmDown(scene);
  const key = await abandonLease(scene, leader);
  await Promise.all(scene.watchers.map((watcher) => watcher.stop()));
  await sleep(ASLEEP_MS);
  await site.shape.endAll('SIGKILL');
  await site.shape.start();
  await sleep(waitMs);
  const client = scene.client(leader);
  const read = () => history.call(client, KV.method.range, { key: utf8(key) });
  const { count } = await insist('the first read', read);
  for (const watcher of scene.watchers) watcher.start();
  return count === 0n;
}

/** A watch of a quiet key has missed nothing while it hibernates, so a compaction must spare it. */
export async function compactAsleep(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  const [leader] = await calmDown(scene);
  const key = `${DATA}quiet`;
  const transport = pick(prng, ['webSocket', 'session'] as const);
  const watcher = await watchFromNow(scene, {
    transport,
    target: site.target(leader),
    request: { key: utf8(key) },
  });
  await sleep(ASLEEP_MS);
  for (let i = 0; i < 5; i++) await scene.put(leader, `${DATA}busy`);
  await scene.settlesAlone();
  // Other streams would keep the member in memory.
  await Promise.all(scene.watchers.map((each) => each.stop()));
  await sleep(EVICTED_MS);
  await insist('a compaction', () => scene.compact(leader));
  const revision = revisionOf(await scene.put(leader, key));
  await eventually('Y3', () =>
    watcher.seen >= revision ? null : `${watcher.name} misses ${revision}`,
  );
  holds(watcher.endings[0] !== COMPACTED, 'W7', () => `${watcher.name} had missed nothing`);
  await watcher.stop();
  for (const each of scene.watchers) each.start();
}

/** Ends the load and its leases. @returns the leader, then the others */
export async function calmDown(scene: Scene) {
  await scene.stopLoad();
  await scene.allServe();
  await scene.settlesAlone();
  return scene.site.roles();
}

export async function watchFromNow(scene: Scene, options: WatcherOptions): Promise<Watcher> {
  const watcher = scene.watch(options);
  await eventually('V6', () => (watcher.isCreated ? null : `${watcher.name} is not created`));
  watcher.endings.length = 0;
  return watcher;
}

/** @returns the key of a new lease, once the watchers have seen it */
async function abandonLease(scene: Scene, member: number): Promise<string> {
  const { workload } = scene;
  const client = scene.client(member);
  const id = await scene.write('a lease', member, () => workload.leaseKey(client, LEASE_SECONDS));
  await scene.recordsAll();
  return LEASED + id;
}
