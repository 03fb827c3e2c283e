import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { FEATURE_LEVEL, isEnabled, levelBefore } from '../../src/shared/config/features.ts';
import { call, currentRevision, hashAgreement, leaderAmong, scan } from '../e2e/client.ts';
import { eventually, Workshop } from '../e2e/cluster.ts';
import { readOwnStates } from '../e2e/own_state.ts';
import { freePorts } from '../e2e/real_etcd.ts';
import { Watcher } from '../e2e/watcher.ts';
import { runWriters } from '../e2e/writers.ts';
import { Clients } from './clients.ts';
import { Federation } from './federation.ts';
import { bundlePrevious, PREVIOUS_FEATURE_LEVEL } from './release.ts';

/** How long clients call a cluster of two releases before the next member is replaced. */
const MIXED_MS = 2_500;

const LARGE_KEYS = 1_000;

const workshop = new Workshop();
let previous = '';
let current = '';
let federation: Federation | null = null;

beforeAll(async () => {
  [previous, current] = await Promise.all([bundlePrevious(), bundleWorker(workerEntry)]);
});
afterEach(async () => {
  await federation?.stop();
  await workshop.clear();
});

/**
 * Replaces one member after the other while clients write, read and watch, and checks what these
 * have seen. The leader is the last, so it leads members of both releases.
 */
async function replaceAll(cluster: Federation, script: string, prefix: string): Promise<void> {
  const { members, urls } = cluster;
  const [url = ''] = urls;
  const watcher = new Watcher(urls, prefix, (await currentRevision(url)) + 1);
  const watching = watcher.run();
  const clients = new Clients(urls, prefix);
  const writing = runWriters({
    ...{ endpoints: urls, prefix: `${prefix}put/`, clients: 8, puts: 100 },
    enough: () => clients.isOver,
    failed: (error) => clients.failed(error),
  });

  await sleep(MIXED_MS);
  const leader = members[await leaderAmong(urls)];
  const ordered = [...members.filter((member) => member !== leader), leader];
  for (const member of ordered) {
    for (const each of members) {
      expect(await each.featureLevel()).toBeLessThanOrEqual(PREVIOUS_FEATURE_LEVEL);
    }
    await member?.replace(script);
    await sleep(MIXED_MS);
  }

  await clients.stop();
  const history = await writing;
  expect([...clients.wrong]).toEqual([]);
  expect(clients.calls).toBeGreaterThan(200);
  const { revision, kvs } = await scan(url, prefix);
  await eventually('the watcher has seen all', 10_000, () => {
    return watcher.events.at(-1)?.revision === revision;
  });
  watcher.stop();
  await watching;
  const stored = new Map(kvs.map(({ key, value }) => [key, value]));
  const lost = history.clients.flat().filter(({ key, value }) => stored.get(key) !== value);
  expect(lost).toEqual([]);
  // The last event of each key shows its value.
  expect(new Map(watcher.events.map(({ key, value }) => [key, value]))).toEqual(stored);
  await expectEqualMembers(cluster, revision);
}

function reachLevel({ members }: Federation, level: number): Promise<unknown> {
  return eventually(`all members use feature level ${level}`, 30_000, async () => {
    const levels = await Promise.all(members.map((member) => member.featureLevel()));
    return levels.every((each) => each === level);
  });
}

/** Writes values that get rows of their own. */
async function putLarge(url: string): Promise<void> {
  for (let i = 0; i < LARGE_KEYS; i += 100) {
    const success = Array.from({ length: 100 }, (_, at) => {
      const key = btoa(`large/${1_000 + i + at}`);
      return { request_put: { key, value: btoa(`${i + at} `.repeat(500)) } };
    });
    await call(url, '/v3/kv/txn', { success });
  }
}

/** The members have the same keys, and all commands had the same outcome at each of them. */
async function expectEqualMembers({ members, urls }: Federation, revision: number): Promise<void> {
  await hashAgreement(urls, revision);
  // The leader may still write a command of its own, such as the new feature level.
  await eventually('equal outcomes at one index', 10_000, async () => {
    const outcomes = await Promise.all(members.map((member) => member.outcome()));
    return new Set(outcomes.map((outcome) => JSON.stringify(outcome))).size === 1;
  });
  expect((await call(urls[0] ?? '', '/v3/maintenance/alarm', {}))['alarms']).toBeUndefined();
}

it('members are replaced one by one under load by the next release, and back', async () => {
  // The leader compares all members every second.
  const variables = { ETCD_CORRUPT_CHECK_TIME: '1s' };
  federation = new Federation(workshop.dataDir(), await freePorts(3, 27_900), variables);
  await federation.start(previous);
  const { members, urls } = federation;
  const [url = ''] = urls;

  await reachLevel(federation, PREVIOUS_FEATURE_LEVEL);
  let isUpgraded = false;
  const reading = readOwnStates(urls, () => isUpgraded);
  await replaceAll(federation, current, 'up/');
  isUpgraded = true;
  const own = await reading;
  expect(own.old).toEqual([]);
  expect(own.count).toBeGreaterThan(100);
  await reachLevel(federation, FEATURE_LEVEL);

  const once = { method: 'POST', body: '{"key_utf8":"n"}', headers: { 'idempotency-key': 'k' } };
  for (const member of urls) {
    const response = await fetch(`${member}/v3/kv/increment`, once);
    expect(await response.json()).toMatchObject({ value: '1' });
  }
  await putLarge(url);
  const large = await scan(url, 'large/');
  expect(large.kvs.length).toBe(LARGE_KEYS);
  const versions = () => Promise.all(members.map((member) => member.stateVersion()));
  expect(await versions()).toEqual([3, 3, 3]);

  await call(url, '/v3/maintenance/downgrade', { action: 'ENABLE', version: '3.4.0' });
  // Each member must have applied the downgrade before it is replaced.
  await reachLevel(federation, levelBefore(FEATURE_LEVEL));
  for (const member of members) await member.healthy();
  const version = isEnabled('largeValues', levelBefore(FEATURE_LEVEL)) ? 3 : 2;
  expect(await versions()).toEqual([version, version, version]);
  await replaceAll(federation, previous, 'down/');
  for (const member of urls) expect((await scan(member, 'large/')).kvs).toEqual(large.kvs);
  await call(url, '/v3/maintenance/downgrade', { action: 'CANCEL' });
});
