import { create } from '@bufbuild/protobuf';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { FakeParent } from '../../../test/support/member/fake_replicas.ts';
import { runDue, suspend } from '../../../test/support/member/tasks.ts';
import { auth } from '../../../test/support/state/auth.ts';
import { requests } from '../../../test/support/watch/client.ts';
import type { Batch } from '../../shared/api/feed.ts';
import {
  ClusterVersionSetSchema,
  DowngradeInfoSetSchema,
} from '../../shared/api/gen/command_pb.ts';
import { FEATURE_LEVEL, levelOf } from '../../shared/config/features.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import { SimpleTokens } from '../member/auth/simple_tokens.ts';
import type { StateMachine } from '../state/state_machine.ts';

const bounded = (maxStalenessMs: number) => ({ freshness: { maxStalenessMs } });

/** A parent with the key `a`, and its first replica, which has loaded that and sleeps. */
async function loaded(featureLevel?: number) {
  const parent = new FakeParent(featureLevel);
  parent.put('a', 'first');
  const replica = parent.replica(0);
  expect(await replica.read('a')).toBe('first');
  await parent.pass(2_000);
  parent.calls.length = 0;
  return { parent, replica };
}

function alterBatches(parent: FakeParent, change: (batch: Batch) => Partial<Batch>): void {
  parent.alter = (reply) =>
    reply.kind === 'entries'
      ? { ...reply, batch: { ...reply.batch, ...change(reply.batch) } }
      : reply;
}

/** Makes the live keys seem too large for replicas. */
function outgrow(machine: StateMachine): void {
  const bytes = replicaLimits.storeBytesMax + 1;
  const { sizes } = machine;
  vi.spyOn(sizes, 'live').mockImplementation((next) => ({ bytes, next, isLast: true }));
  vi.spyOn(machine, 'sizes', 'get').mockReturnValue(sizes);
  vi.spyOn(machine, 'sizeBytes', 'get').mockReturnValue(bytes);
}

describe('the reads of a replica', () => {
  it('are served alone within the bound, and never beyond it', async () => {
    const { parent, replica } = await loaded();
    parent.isReachable = false;
    parent.put('a', 'second');
    expect(await replica.read('a', bounded(2_001))).toBe('first');
    expect(await replica.read('a', bounded(2_000))).toContain('cannot follow the cluster');
    parent.isReachable = true;
    expect(await replica.read('a', bounded(2_000))).toBe('second');
  });

  it.each([
    [2_000, 19],
    [16_000, 3],
    [60_000, 0],
  ])('with a bound of %i ms cause %i proofs, and then no timer', async (boundMs, proofs) => {
    const { parent, replica } = await loaded();
    await replica.read('a', bounded(boundMs + 1));
    await parent.pass(60_000);
    expect(parent.calls.length).toBeLessThanOrEqual(proofs);
    expect(parent.calls.length).toBeGreaterThanOrEqual(proofs / 3);
    expect(parent.environment.timers).toEqual([]);
  });

  it('count the age of the first replica at the others', async () => {
    const { parent, replica } = await loaded();
    const child = parent.replica(1);
    await child.read('a');
    await child.read('a', bounded(8_000));
    // The two replicas renew their proofs at different times.
    for (let i = 0; i < 50; i++) {
      await parent.pass(70);
      if (i === 5) await replica.read('a');
      expect(child.server.node.ageMs).toBeGreaterThanOrEqual(replica.server.node.ageMs);
    }
  });

  it('need a new proof in a new instance, which has all that the last one showed', async () => {
    const { parent, replica } = await loaded();
    parent.put('a', 'second');
    await replica.read('a');
    replica.restart();
    expect(replica.server.machine.revision).toBe(parent.node.machine.revision);
    parent.isReachable = false;
    expect(await replica.read('a', bounded(60_000))).toContain('cannot follow the cluster');
  });

  it('renew a token at the members', async () => {
    const { parent, replica } = await loaded();
    const letters = 'abcdefghijklmnop';
    const tokenDigest = await new SimpleTokens().digest(letters);
    const { ttlMs } = parent.environment.config.auth.tokens;
    for (const request of [auth.addUser('root'), auth.grantRole('root', 'root'), auth.enable()]) {
      parent.apply(request);
    }
    const passwordRevision = BigInt(parent.node.machine.auth.user('root')?.passwordRevision ?? 0);
    parent.apply(auth.login({ name: 'root', passwordRevision, tokenDigest, ttlMs: BigInt(ttlMs) }));
    const token = `${letters}.${parent.node.machine.appliedIndex}`;
    await replica.read('a');
    for (let read = 0; read < 3; read++) {
      await parent.pass(0.6 * ttlMs);
      expect(await replica.read('a', { token })).toBe('first');
    }
    expect(parent.calls).toContain('renew');
  });
});

describe('the log of a replica', () => {
  it('is replaced by a snapshot if the parent has compacted its own', async () => {
    const { parent, replica } = await loaded();
    const { seen } = await replica.watch(requests.create('a'));
    parent.isReachable = false;
    for (const value of ['1', '2']) parent.put('a', value);
    await parent.pass(1_000);
    parent.firstIndex = parent.node.machine.appliedIndex + 1;
    parent.isReachable = true;
    runDue(parent.pusher, parent.environment);
    await parent.pass(1_000);
    expect(seen).toEqual(['created', '1', '2']);
    expect(parent.calls).toContain('chunk');
  });

  it('is compacted', async () => {
    const parent = new FakeParent();
    Object.assign(parent.environment.config, { snapshotCount: 100, snapshotCatchUpEntries: 10 });
    const replica = parent.replica(0);
    for (let round = 0; round < 12; round++) {
      for (let put = 0; put < 250; put++) parent.put('a');
      await replica.read('a');
    }
    expect(replica.disk.log.length).toBeLessThan(1_500);
  });

  it.each<[string, (batch: Batch) => Partial<Batch>]>([
    ['differs', ({ checksum }) => ({ checksum: checksum && { ...checksum, value: 1 } })],
    ['feature level', () => ({ featureLevel: FEATURE_LEVEL + 1 })],
  ])('ends, and shows nothing more, for the reason "%s"', async (reason, change) => {
    const { parent, replica } = await loaded();
    const { seen } = await replica.watch(requests.create('a'));
    parent.node.onApplied = () => {};
    alterBatches(parent, change);
    parent.put('a', 'second');
    expect(await replica.read('a')).toContain('stopped');
    expect(replica.discarded).toContain(reason);
    expect(seen).toEqual(['created']);
  });

  it('stays however large the old versions are, until the live keys are too large', async () => {
    const { parent, replica } = await loaded();
    const before = await replica.read('a');
    vi.spyOn(replicaLimits, 'storeBytesMax', 'get').mockReturnValue(2_000_000);
    vi.spyOn(replicaLimits, 'remeasureBytes', 'get').mockReturnValue(100_000);
    onTestFinished(() => void vi.restoreAllMocks());
    const write = async (keyOf: (count: number) => string) => {
      for (let count = 0; count < 8; count++) parent.put(keyOf(count), 'x'.repeat(400_000));
      await replica.read('a');
      await parent.pass(1_000);
      return replica.read('a');
    };
    expect(await write(() => 'page')).toEqual(before);
    await write((count) => `page${count}`);
    expect(replica.discarded).toContain('the store is larger');
  });

  it('ends when the store has become too large', async () => {
    const { parent, replica } = await loaded();
    outgrow(parent.node.machine);
    await replica.read('a');
    expect(replica.discarded).toContain('the store is larger');
  });
});

describe('a replica behind large writes', () => {
  /** A watch at a child of the first replica, and then a backlog of one entry for each push. */
  async function behind(pushMs: () => number, puts: number) {
    const { parent, replica } = await loaded();
    const { seen } = await parent.replica(1).watch(requests.create('a'));
    Object.assign(parent, { pushMs, batchEntriesMax: 1 });
    for (let put = 0; put < puts; put++) parent.put('other', 'x'.repeat(100_000));
    parent.put('a', 'late');
    return { parent, replica, seen };
  }

  it.each([
    ['in order', [300]],
    ['out of order', [300, 200, 100]],
  ])('gets them by several pushes at once, which arrive %s', async (_, delays) => {
    let pushes = 0;
    const { parent, replica, seen } = await behind(() => delays[pushes++ % delays.length] ?? 0, 20);
    await parent.pass(1_600);
    expect([seen, pushes, replica.handBacks]).toEqual([['created', 'late'], 21, 0]);
    await parent.pass(10_000);
    expect([replica.handBacks, parent.environment.timers]).toEqual([0, []]);
  });

  it('hands its watchers back if it cannot keep up, and takes none until it can', async () => {
    const { parent, replica, seen } = await behind(() => 3_000, 20);
    await parent.pass(3_000 + replicaLimits.lagMsMax + replicaLimits.tickMs);
    expect([replica.handBacks, parent.replica(1).handBacks, seen]).toEqual([1, 1, ['created']]);
    expect(replica.server.node.isLoading).toBe(true);
    await parent.pass(20_000);
    expect([replica.handBacks, replica.server.node.isLoading]).toEqual([1, false]);
    expect(replica.discarded).toBeNull();
  });

  it('keeps a new subscription when a late reply reports the end of the last one', async () => {
    const { parent, replica } = await loaded();
    (await replica.watch(requests.create('a'))).session.closed();
    const delays = [0, 1_000];
    parent.batchEntriesMax = 1;
    parent.replied = () =>
      new Promise((done) => parent.environment.setTimer(done, delays.shift() ?? 0));
    for (let put = 0; put < 2; put++) parent.put('other', 'x'.repeat(600_000));
    await parent.pass(100);
    const { seen } = await replica.watch(requests.create('a'));
    await parent.pass(2_000);
    parent.put('a', 'pushed');
    await parent.pass(100);
    expect(seen).toEqual(['created', 'pushed']);
  });

  it('gets all entries that a push has named, also beyond the event', async () => {
    const { parent, replica } = await loaded();
    await replica.watch(requests.create('a'));
    parent.batchEntriesMax = 1;
    for (const key of ['a', 'b', 'c']) parent.put(key);
    await parent.pass(20_000);
    expect([replica.server.machine.revision, replica.handBacks]).toEqual([5, 0]);
  });

  it('ends at a push once the store has become too large', async () => {
    const { parent, replica } = await loaded();
    await replica.watch(requests.create('a'));
    outgrow(parent.node.machine);
    parent.put('other', 'x'.repeat(replicaLimits.backlogBytesMax));
    await parent.pass();
    expect(replica.discarded).toContain('the store is larger');
  });
});

describe('the watches of replicas', () => {
  it.each([0, 1])('get progress at replica %i, for one push that sets no alarm', async (number) => {
    const { parent } = await loaded();
    const create = requests.create('a', '', { progressNotify: true });
    const { seen } = await parent.replica(number).watch(create);
    await parent.pass(10_000);
    parent.calls.length = 0;
    parent.put('other');
    for (let sleeps = 0; sleeps < 2; sleeps++) {
      expect(suspend(parent.pusher)).toBeNull();
      await parent.pass(10_000);
    }
    expect([seen.at(-1), parent.calls]).toEqual(['progress 3', ['push']]);
    parent.put('other');
    await parent.pass(parent.environment.config.watchProgressNotifyIntervalMs);
    runDue(parent.pusher, parent.environment);
    await parent.pass(10_000);
    expect([seen.at(-1), parent.environment.timers]).toEqual(['progress 4', []]);
  });

  it('begin after all finished writes, and keep the order of requests', async () => {
    const { parent, replica } = await loaded();
    parent.put('a', 'before');
    const { seen, session } = await replica.watch(requests.create('a'), requests.cancel(0n));
    expect(seen).toEqual(['created', 'canceled']);
    session.receive(requests.create('b'));
    await parent.pass();
    parent.put('other');
    session.receive(requests.progress());
    await parent.pass();
    expect(seen.at(-1)).toBe(`progress ${parent.node.machine.revision}`);
  });

  it('subscribe only for a client that may read, by the newest permissions', async () => {
    const { parent, replica } = await loaded();
    for (const request of [auth.addUser('root'), auth.grantRole('root', 'root'), auth.enable()]) {
      parent.apply(request);
    }
    await replica.read('a');
    expect((await replica.watch(requests.create('a'))).seen).toEqual(['canceled']);
    expect(parent.node.machine.subscriptions.open).toEqual([]);
    parent.apply(auth.disable());
    const { seen } = await replica.watch(requests.create('a'));
    parent.put('a', 'permitted');
    await parent.pass();
    expect(seen).toEqual(['created', 'permitted']);
  });

  it('cost the leader one call for an event, and none for other keys', async () => {
    const { parent } = await loaded();
    const watchers = [];
    for (const number of [0, 1, 1, 2, 3]) {
      watchers.push(await parent.replica(number).watch(requests.create('w/', 'w0')));
    }
    await parent.pass(10_000);
    parent.calls.length = 0;
    for (const [key, value] of [
      ['x', ''],
      ['w/1', '1'],
      ['v', ''],
      ['w/2', '2'],
    ] as const) {
      parent.put(key, value);
      await parent.pass(10_000);
    }
    for (const { seen } of watchers) expect(seen).toEqual(['created', '1', '2']);
    expect(parent.calls).toEqual(['push', 'push']);
    expect(parent.environment.timers).toEqual([]);
    expect(parent.replica(0).wakeupMs).toBeNull();
  });

  it.each([
    ['many', 250, ''],
    ['large', 1, 'x'.repeat(300_000)],
  ])('get %s other entries in one push, although the parent is evicted', async (_, puts, value) => {
    const { parent, replica } = await loaded();
    await replica.watch(requests.create('a'));
    parent.calls.length = 0;
    const before = parent.node.machine.revision;
    for (let instance = 0; instance < 4; instance++) {
      suspend(parent.pusher);
      parent.restart();
      for (let put = 0; put < puts; put++) parent.put('other', value);
      await parent.pass();
      expect(parent.calls.includes('push')).toBe(instance === 3);
    }
    expect(replica.server.machine.revision).toBe(before + 4 * puts);
  });

  it('get a lost push from later instances, at ever longer intervals', async () => {
    const { parent, replica } = await loaded();
    const { seen } = await replica.watch(requests.create('a'));
    parent.isReachable = false;
    parent.put('a', 'late');
    await parent.pass();
    let pauseMs = 0;
    for (let wake = 0; wake < 30; wake++) {
      pauseMs = (suspend(parent.pusher) ?? 0) - parent.environment.timeMs;
      await parent.pass(pauseMs);
      parent.isReachable = wake === 29;
      parent.restart();
      await parent.pass();
    }
    expect(pauseMs).toBe(replicaLimits.repeatMsMax);
    expect(seen).toEqual(['created', 'late']);
    expect(suspend(parent.pusher)).toBeNull();
    parent.restart();
    expect(parent.pusher.tasks.push.nextMs(false)).toBeNull();
  });

  it.each([
    ['forward', 1],
    ['back', -1],
  ])('get a lost push soon, although the clock of the parent steps %s', async (_, sign) => {
    const { parent, replica } = await loaded();
    const { environment } = parent;
    const dayMs = 86_400_000;
    await parent.pass(dayMs);
    const { seen } = await replica.watch(requests.create('a'));
    parent.isReachable = false;
    parent.put('a', 'late');
    await parent.pass();
    vi.spyOn(environment, 'wallClockMs').mockImplementation(
      () => environment.timeMs + sign * dayMs,
    );
    const pauseMs = (suspend(parent.pusher) ?? Infinity) - environment.wallClockMs();
    expect(pauseMs).toBeLessThan(60_000);
    await parent.pass(pauseMs);
    parent.isReachable = true;
    runDue(parent.pusher, parent.environment);
    await parent.pass();
    expect(seen).toEqual(['created', 'late']);
  });

  it.each(['nothing', 'a restart', 'a snapshot'])(
    'stop at a downgrade that was cancelled, with %s in between',
    async (event) => {
      const { parent, replica } = await loaded(levelOf('replicas'));
      await replica.watch(requests.create('a'));
      parent.isReachable = false;
      const { onApplied } = parent.node;
      if (event === 'a snapshot') parent.node.onApplied = () => {};
      for (const enabled of [true, false]) {
        const value = create(DowngradeInfoSetSchema, { enabled, targetVersion: '3.4.0' });
        parent.apply({ case: 'downgradeInfoSet', value });
      }
      const value = create(ClusterVersionSetSchema, {
        version: parent.node.machine.version.version ?? '',
        featureLevel: FEATURE_LEVEL,
      });
      parent.apply({ case: 'clusterVersionSet', value });
      parent.node.onApplied = onApplied;
      if (event === 'a snapshot') parent.pusher.restored();
      await parent.pass(2_000);
      suspend(parent.pusher);
      parent.isReachable = true;
      if (event === 'a restart') parent.restart();
      for (let push = 0; push < 3; push++) {
        runDue(parent.pusher, parent.environment);
        await parent.pass(10_000);
      }
      // The state has no subscription, so a watcher that stayed would get no further event.
      expect(replica.discarded).toContain('feature level');
      parent.restart();
      expect(parent.pusher.hasSubscribers).toBe(false);
    },
  );

  it('end their subscriptions at the first push after the last watcher', async () => {
    const { parent } = await loaded();
    const { session } = await parent.replica(1).watch(requests.create('a'));
    session.closed();
    for (let put = 0; put < 2; put++) {
      expect(parent.node.machine.subscriptions.open).toHaveLength(1);
      parent.put('a');
      await parent.pass();
    }
    expect(parent.node.machine.subscriptions.open).toEqual([]);
    const { seen } = await parent.replica(1).watch(requests.create('a'));
    parent.put('a', 'again');
    await parent.pass();
    expect(seen).toEqual(['created', 'again']);
  });

  it('outbid a subscription from before a wipe', async () => {
    const { parent, replica } = await loaded();
    const fields = { replica: 'test/replicas/oc/0', number: 10n ** 12n, prefixes: [] };
    const value = { $typeName: 'edgetcd.ReplicaSubscribe' as const, ...fields };
    parent.apply({ case: 'replicaSubscribe', value });
    const { seen } = await replica.watch(requests.create('a'));
    parent.put('a', 'pushed');
    await parent.pass();
    expect(seen).toEqual(['created', 'pushed']);
  });

  it('stop in the whole tree at a downgrade, which leaves no subscription', async () => {
    const { parent, replica } = await loaded(levelOf('replicas'));
    await parent.replica(1).watch(requests.create('a'));
    const value = create(DowngradeInfoSetSchema, { enabled: true, targetVersion: '3.4.0' });
    parent.isReachable = false;
    parent.apply({ case: 'downgradeInfoSet', value });
    await parent.pass();
    // The next instance finds no subscription in the state, and must still repeat the push.
    suspend(parent.pusher);
    parent.isReachable = true;
    parent.restart();
    await parent.pass(1_000);
    runDue(parent.pusher, parent.environment);
    await parent.pass();
    expect(replica.discarded).toContain('feature level');
    expect(parent.replica(1).discarded).not.toBeNull();
    expect(parent.node.machine.subscriptions.get('test/replicas/oc/0')).toBeNull();
  });
});
