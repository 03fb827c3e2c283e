import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { diskBytesMax } from '../../src/shared/config/disk.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween } from '../../src/shared/lib/prng.ts';
import { chance, pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { deploy, rotateSecret } from './deploy_events.ts';
import { DATA, prefixRange } from './keys.ts';
import { attempt, eventually, insist } from './patience.ts';
import { move, quietReplica, reloadReplica } from './placement_events.ts';
import { type EventName, hasSeparatePeers } from './plan.ts';
import type { Scene } from './scene.ts';
import { SENDER_ENDS } from './shapes/faulty_platform.ts';
import { memberName, type SenderEnd, SLOW_LINK_BYTES_PER_SECOND } from './shapes/shape.ts';
import {
  compactAsleep,
  cutOffSleeper,
  fallAsleep,
  loseSleepingLeader,
  resets,
  restartAsleep,
} from './sleep_events.ts';
import { stall } from './stall.ts';

/** Each event begins under load, and ends its own faults. A new one joins by a line here. */
export const EVENT_SCRIPTS: Record<
  Exclude<EventName, 'restore'>,
  (scene: Scene) => Promise<void>
> = {
  kill,
  killAll: (scene) => restartAll(scene, 'SIGKILL'),
  stop,
  partition,
  slowLink,
  replace,
  platformErrors,
  largeRevision,
  churn,
  sleep: fallAsleep,
  loseSleepingLeader,
  cutOffSleeper,
  restartAsleep,
  compactAsleep,
  resets,
  move,
  reloadReplica,
  quietReplica,
  deploy,
  rotateSecret,
  stall,
};

/** So many concurrent reads share batches. */
const READERS = 32;

/** The leader in half of the cases. */
async function victimOf({ site, prng }: Scene): Promise<number> {
  const [leader] = await site.roles();
  const member = chance(prng, 0.3) ? leader : pick(prng, site.members);
  return site.plan.shape === 'deployed' ? member : member % site.shape.urls.length;
}

function aWhile({ prng }: Scene): Promise<void> {
  return sleep(intBetween(prng, 500, 4_000));
}

async function kill(scene: Scene): Promise<void> {
  const member = await victimOf(scene);
  scene.log(`kills ${memberName(member)}`);
  await scene.site.shape.kill(member);
  await aWhile(scene);
  await scene.site.shape.start();
}

async function restartAll({ site }: Scene, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  await site.shape.endAll(signal);
  await site.shape.start();
}

async function stop(scene: Scene): Promise<void> {
  const { site } = scene;
  if (site.shape.stop === undefined || !hasSeparatePeers(site.plan))
    return restartAll(scene, 'SIGTERM');
  await scene.allServe();
  const [leader, ...followers] = await site.roles();
  const { raftTerm } = await insist('a status', () => site.status(leader));
  scene.log(`stops ${memberName(leader)}`);
  await site.shape.stop(leader);
  const statuses = await Promise.all(followers.map((member) => attempt(site.status(member))));
  holds(
    statuses.some((status) => status === null || status.raftTerm > raftTerm),
    'Y6',
    () => {
      return `${memberName(leader)} has exited as the leader`;
    },
  );
  await aWhile(scene);
  await site.shape.start();
}

async function partition(scene: Scene): Promise<void> {
  const member = await victimOf(scene);
  scene.log(`cuts ${memberName(member)} off`);
  await scene.site.shape.setLinks({ member, kind: 'cut' });
  await sleep(1_500);
  await aWhile(scene);
  await scene.site.shape.setLinks(null);
}

/** A follower misses writes, and has to catch up over a slow link, sometimes after a restart. */
async function slowLink(scene: Scene): Promise<void> {
  const { site, prng, history } = scene;
  await scene.stopLoad();
  await scene.allServe();
  const [leader, follower] = await site.roles();
  const member = must(follower, 'the cluster has three members');
  const client = scene.client(leader);
  // The member may need a snapshot, so the state has to be small.
  await insist('a deletion', () => history.call(client, KV.method.deleteRange, prefixRange(DATA)));
  await scene.settlesAlone();
  await insist('a compaction', () => scene.compact(leader));
  const restarts = chance(prng, 0.5);
  await site.shape.setLinks({ member, kind: 'cut' });
  if (restarts) await site.shape.kill(member);
  const bytes = pick(prng, [50_000, 1_000_000]);
  const missedBytes = 2_000_000;
  for (let i = 0; i < missedBytes / bytes; i++)
    await scene.put(leader, `${DATA}missed/${i}`, bytes);
  scene.log(`${memberName(member)} has a slow link`);
  await site.shape.setLinks({ member, kind: 'slow' });
  await site.shape.start();
  const { floor } = history;
  const catchesUp = async () => {
    const revision = Number((await site.status(member)).header?.revision);
    return revision >= floor
      ? null
      : `${memberName(member)} is at revision ${revision} of ${floor}`;
  };
  await eventually('Y4', catchesUp, (1_000 * missedBytes) / SLOW_LINK_BYTES_PER_SECOND);
  scene.startLoad();
  await aWhile(scene);
  await site.shape.setLinks(null);
}

/** A member loses its data where that can happen, and is removed and added as the manual says. */
async function replace(scene: Scene): Promise<void> {
  const { site } = scene;
  const { memberList, memberRemove, memberAdd } = Cluster.method;
  await scene.allServe();
  const member = intBetween(scene.prng, 1, 2);
  const list = async () => (await site.operate(0, memberList, { linearizable: true })).members;
  const old = (await insist('the list of members', list)).find(
    ({ name }) => name === site.shape.nameOf(member),
  );
  const { ID, peerURLs } = must(old, 'the member is listed');
  scene.log(`replaces ${memberName(member)}`);
  if (!site.plan.isNamed) {
    scene.wiped.add(ID);
    await site.shape.wipe?.(member);
  }
  await insist('the removal of a member', async () => {
    if ((await list()).some((each) => each.ID === ID)) await site.operate(0, memberRemove, { ID });
  });
  await insist('the addition of a member', async () => {
    if ((await list()).length < site.plan.size) await site.operate(0, memberAdd, { peerURLs });
  });
  await site.shape.start();
  await scene.allServe();
}

async function platformErrors(scene: Scene): Promise<void> {
  await scene.allServe();
  for (const end of SENDER_ENDS) await eventually('Y16', () => loseSender(scene, end));
  await scene.site.shape.setPlatformErrors?.(0.3);
  await sleep(4_000);
  await scene.site.shape.setPlatformErrors?.(0);
  for (const at of ['statement', 'commit'] as const) {
    await scene.site.shape.failWrite?.(await victimOf(scene), at);
    await scene.allServe();
  }
}

/** The platform ends the request that sends a batch of reads. @returns what is wrong, or null */
async function loseSender(scene: Scene, end: SenderEnd): Promise<string | null> {
  const client = scene.client(0, 'json', false);
  const read = () => scene.history.call(client, KV.method.range, { key: utf8(`${DATA}absent`) });
  let [done, failed] = [0, 0];
  const hasEnded = await scene.site.shape.endSenderDuring?.(end, async () => {
    for (let i = 0; i < READERS; i++) void attempt(read()).then((kv) => (kv ? done++ : failed++));
    // The sender's own read lasts until its timeout.
    const isOver = () => done >= READERS - 1 || done + failed === READERS;
    await eventually('Y16', () => (isOver() ? null : `${READERS - done - failed} reads wait`));
  });
  if (failed > 1) return `a request that ends ${end} fails ${failed} of ${READERS} reads`;
  return hasEnded ? null : 'the reads share no batch';
}

/** One read and one revision of more than 8 MiB, which is within the limit of a response. */
async function largeRevision(scene: Scene): Promise<void> {
  const { history, prng } = scene;
  const prefix = `${DATA}large/`;
  await scene.stopLoad();
  for (let i = intBetween(prng, 9, 16); i > 0; i--) await scene.put(0, `${prefix}${i}`, 1_000_000);
  const client = scene.anyClient();
  await insist(`a large read by ${client.name}`, () =>
    history.call(client, KV.method.range, prefixRange(prefix), 30_000),
  );
  const deletion = { ...prefixRange(prefix), prevKv: chance(prng, 0.7) };
  await insist(`a large deletion by ${client.name}`, () =>
    history.call(client, KV.method.deleteRange, deletion, 30_000),
  );
  await scene.settlesAlone();
}

/** Writes more than a member's files may hold, with compactions, so the state stays small. */
async function churn(scene: Scene): Promise<void> {
  const { site, prng } = scene;
  const bytes = pick(prng, [60_000, 250_000]);
  const client = scene.anyClient();
  await scene.stopLoad();
  for (let written = 0; written < 1.2 * diskBytesMax(site.plan.quotaBytes); ) {
    for (const end = written + site.plan.quotaBytes / 4; written < end; written += bytes) {
      await scene.put(0, `${DATA}churn`, bytes, client);
    }
    await attempt(scene.compact(0));
    // A member must not count the size of its log from zero after a restart.
    if (chance(prng, 0.04)) await kill(scene);
  }
}
