import { setTimeout as sleep } from 'node:timers/promises';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { Cluster, KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { logBudget } from '../../src/shared/config/disk.ts';
import { intBetween } from '../../src/shared/lib/prng.ts';
import { pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { CallError } from './doors/door.ts';
import { ALL, DATA, prefixRange, uniquePut } from './keys.ts';
import { attempt, eventually, insist } from './patience.ts';
import type { Scene } from './scene.ts';
import { watchFromNow } from './sleep_events.ts';

/** `edgetcd move` replaces all members under load, while the platform resets one of them. */
export async function move(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  const { shape } = site;
  const command = ['move', 'oc', '--endpoints', shape.urls.join(), ...site.moveFlags];
  const moved = shape.command(['edgetcd', ...command]);
  await sleep(intBetween(prng, 3_000, 8_000));
  await shape.kill(pick(prng, site.members));
  const failure = await moved;
  holds(failure === null, 'Y15', () => `the move fails: ${failure}`);
  await eventually('Y15', async () => {
    const { members } = await site.operate(0, Cluster.method.memberList, { linearizable: true });
    const names = members.map(({ name }) => name).sort();
    const hasMoved = names.length === site.plan.size && names.every((n) => n.startsWith('oc-'));
    if (hasMoved) shape.newcomers = names;
    return hasMoved ? null : `the members are ${names}`;
  });
}

/**
 * A replica and the leader call each other, while hardly any client calls either. Each call is
 * then deeper than the last, and the conditions fail the run beyond the platform's limit.
 */
export async function quietReplica(scene: Scene): Promise<void> {
  const { site } = scene;
  await scene.stopLoad();
  const [leader, follower = leader] = await site.roles();
  const target = site.target(leader, 'user', false);
  const watcher = await watchFromNow(scene, {
    transport: 'webSocket',
    target,
    request: prefixRange(ALL),
  });
  // A replica renews its proof ahead of the next such read.
  for (let i = 0; i < 10; i++) await scene.nearReads.read({ maxStalenessMs: 300 });
  for (let i = 0; i < 60; i++) {
    await scene.put(follower, `${DATA}quiet`);
    await sleep(40);
  }
  await watcher.stop();
}

/** The replica misses so much that it needs a snapshot, which it reads slowly during writes. */
export async function reloadReplica(scene: Scene): Promise<void> {
  const { site, history } = scene;
  const { quotaBytes } = site.plan;
  const client = scene.client(0);
  await scene.stopLoad();
  await insist('a deletion', () => history.call(client, KV.method.deleteRange, prefixRange(DATA)));
  await scene.settlesAlone();
  await insist('room', () => scene.makeRoom(0));
  // All other watchers may be at the replica, which cannot tell a cut link from a quiet cluster.
  const options = { target: site.target(0), request: prefixRange(ALL) };
  const recorder = await watchFromNow(scene, { ...options, transport: 'webSocket' });
  for (const file of [1, 2]) await scene.put(0, `${DATA}file/${file}`, Math.floor(quotaBytes / 6));
  // Never more than two thirds of the quota are live or not compacted.
  const overwrite = async (totalBytes: number) => {
    for (let written = 0; written < totalBytes; written += quotaBytes / 16) {
      const put = uniquePut(`${DATA}document`, quotaBytes / 16);
      const error = await history.call(client, KV.method.put, put).catch((error) => error);
      const isFull = error instanceof CallError && error.code === Code.resourceExhausted;
      holds(!isFull, 'Y14', () => `a put fails while the replica loads: ${error}`);
      // The test compacts only what a watcher has recorded.
      await scene.recordsAll();
      await attempt(scene.compact(0, false));
    }
  };
  await site.shape.setReplicaLinks?.('cut');
  await overwrite(1.5 * logBudget(quotaBytes).bytesMax);
  await site.shape.setReplicaLinks?.('slow');
  await Promise.all([scene.nearReads.read(), overwrite(2 * quotaBytes)]);
  await site.shape.setReplicaLinks?.(null);
  await recorder.stop();
}
