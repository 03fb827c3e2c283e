import { setTimeout as sleep } from 'node:timers/promises';
import { KV, Lease } from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { DATA } from './keys.ts';
import { attempt } from './patience.ts';
import type { Scene } from './scene.ts';
import { memberName } from './shapes/shape.ts';
import type { Client } from './workload.ts';

/**
 * Guarantees states 5 s. The rest is for a machine that is busy with other runs, and ends well
 * before the platform would reset the object.
 */
const SERVED_MS_MAX = 15_000;

/** Y18: the leader stalls, and then any member. Every door serves reads and keepalives. */
export async function stall(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  for (const isLeader of [true, false]) {
    await scene.allServe();
    const [leader] = await site.roles();
    const member = isLeader ? leader : pick(prng, site.members);
    const { doors } = site.plan;
    const clients = doors.map((door) => scene.client(member, door, false));
    // A first call opens the connection. But a bare session is one socket to one member, and its
    // user has to open another one.
    const open = clients.filter((_, i) => doors[i] !== 'session');
    await Promise.all(open.map((client) => attempt(read(scene, client, SERVED_MS_MAX))));
    scene.log(`stalls ${memberName(member)}`);
    await site.shape.setStall?.(member, true);
    // The load must have written by then.
    await sleep(300);
    await Promise.all(clients.map((client) => isServed(scene, client)));
    await site.shape.setStall?.(member, false);
  }
}

async function isServed(scene: Scene, client: Client): Promise<void> {
  const endMs = performance.now() + SERVED_MS_MAX;
  const leftMs = () => Math.max(1, Math.ceil(endMs - performance.now()));
  const renew = () => scene.history.call(client, Lease.method.leaseKeepAlive, { ID: 1n }, leftMs());
  for (const call of [() => read(scene, client, leftMs()), renew]) {
    // As in etcd, a call may fail because the leader changes.
    while ((await attempt<unknown>(call())) === null) {
      holds(leftMs() > 1, 'Y18', () => `${client.name} is not served during a stall`);
      await sleep(100);
    }
  }
}

function read({ history }: Scene, client: Client, timeoutMs: number) {
  return history.call(client, KV.method.range, { key: utf8(`${DATA}probe`) }, timeoutMs);
}
