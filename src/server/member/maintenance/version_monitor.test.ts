import { beforeEach, describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { runDue, suspend } from '../../../../test/support/member/tasks.ts';
import { FEATURE_LEVEL, heldLevel } from '../../../shared/config/features.ts';
import type { FrameReply } from '../../transport/frame.ts';
import { encodeLevel, FIRST_LEVEL_ROW, followEpoch } from './feature_delay.ts';
import { VersionMonitor } from './version_monitor.ts';

const MINUTE_MS = 60_000;

/** What a release of level 0 responds to a call that it does not know. */
const UNKNOWN_CALL = { code: 13, message: 'etcdserver: internal' };

describe('the versions of the cluster', () => {
  let environment: FakeEnvironment;
  let node: FakeNode;
  let monitor: VersionMonitor;
  /** The responses of the other members; null: none. */
  let replies: Record<string, FrameReply['call']>;
  beforeEach(() => {
    replies = {
      '2': { response: encodeLevel(FEATURE_LEVEL) },
      '3': { response: encodeLevel(FEATURE_LEVEL) },
    };
    environment = new FakeEnvironment();
    environment.respond = async (to) => {
      const call = replies[to];
      if (!call) throw new Error('Network connection lost.');
      const sender = { clusterId: 'c', memberId: to, databaseId: 'd' };
      return { sender, status: 'ok', reason: '', messages: [], call };
    };
    node = new FakeNode(environment);
    node.peers.push('2', '3');
    monitor = new VersionMonitor(environment, node.node);
  });
  /** Calls the task for a minute, as an awake member does. */
  const pass = async () => {
    for (let ms = 0; ms < MINUTE_MS; ms += 1_000) {
      runDue(monitor, environment, node.soft.role === 'leader');
      await environment.pass(1_000);
    }
  };
  const versions = () => {
    const { version, featureLevel } = node.machine.version;
    return [version, featureLevel];
  };

  it('are set once by the leader when all members have its release', async () => {
    await pass();
    expect(versions()).toEqual(['3.5.0', FEATURE_LEVEL]);
    expect(node.proposed.length).toBe(1);
  });

  it.each([
    ['has an earlier release', UNKNOWN_CALL],
    ['does not respond', null],
  ])('rise only partly while a member %s', async (_, reply) => {
    replies['3'] = reply;
    await pass();
    expect(versions()).toEqual(['3.5.0', 0]);
    expect(node.proposed.length).toBe(1);
    replies['3'] = { response: encodeLevel(FEATURE_LEVEL) };
    await pass();
    expect(versions()).toEqual(['3.5.0', FEATURE_LEVEL]);
  });

  it.each([
    ['starts a moment late', { response: encodeLevel(FEATURE_LEVEL) }, FEATURE_LEVEL],
    ['stays away', null, 0],
  ])('of a new cluster wait a second for a member that %s', async (_, reply, level) => {
    replies['3'] = null;
    runDue(monitor, environment);
    await environment.pass(200);
    replies['3'] = reply;
    for (let i = 0; i < 30; i++) await environment.pass(50);
    expect(versions()).toEqual(['3.5.0', level]);
  });

  it('rise although the wall clock has jumped back since the last attempt', async () => {
    replies['3'] = null;
    environment.wallClockMs = () => 60 * MINUTE_MS;
    await pass();
    environment.wallClockMs = () => MINUTE_MS;
    replies['3'] = { response: encodeLevel(FEATURE_LEVEL) };
    await pass();
    expect(versions()).toEqual(['3.5.0', FEATURE_LEVEL]);
  });

  it('are the concern of the leader only', async () => {
    node.leader = '2';
    await pass();
    expect(node.proposed).toEqual([]);
  });

  it('are left to the next leader by one that is deposed meanwhile', async () => {
    runDue(monitor, environment);
    node.leader = '2';
    await pass();
    expect(node.proposed).toEqual([]);
    node.leader = environment.identity.memberId;
    await pass();
    expect(versions()).toEqual(['3.5.0', FEATURE_LEVEL]);
  });
});

const BEFORE = heldLevel(0);

// Right after a release, no feature is new.
describe.runIf(BEFORE < FEATURE_LEVEL)('the features of a new release', () => {
  const HOUR_MS = 60 * MINUTE_MS;

  /** A lone member. `start` begins an instance, and `level` lets that instance work. */
  function member(minFeatureLevel = 0) {
    const environment = new FakeEnvironment({ featureDelayMs: 72 * HOUR_MS, minFeatureLevel });
    const node = new FakeNode(environment);
    const start = (hours: number, epoch: number) => {
      environment.timeMs = hours * HOUR_MS;
      [node.epoch, node.writtenEpoch] = [epoch, epoch - 1];
      const monitor = new VersionMonitor(environment, node.node);
      followEpoch(environment.disk, epoch, node.machine.version.featureLevel);
      return monitor;
    };
    const level = async (monitor: VersionMonitor) => {
      runDue(monitor, environment);
      await environment.pass(0);
      return node.machine.version.featureLevel;
    };
    return { environment, start, level };
  }

  it('wait for the delay across restarts, and need one alarm', async () => {
    const { start, level } = member();
    expect(await level(start(0, 1))).toBe(BEFORE);
    expect(suspend(start(30, 2))).toBe(72 * HOUR_MS);
    expect(await level(start(71, 3))).toBe(BEFORE);
    const last = start(72, 4);
    expect([await level(last), suspend(last)]).toEqual([FEATURE_LEVEL, null]);
  });

  it('wait again if an earlier release has run in between', async () => {
    const { start, level } = member();
    await level(start(0, 1));
    expect(await level(start(500, 3))).toBe(BEFORE);
    expect(await level(start(572, 4))).toBe(FEATURE_LEVEL);
  });

  it('do not wait if no earlier release can return', async () => {
    const declared = member(FEATURE_LEVEL);
    expect(await declared.level(declared.start(0, 1))).toBe(FEATURE_LEVEL);
    expect(declared.environment.saved.size).toBe(0);
    const restored = member();
    restored.environment.saved.set(FIRST_LEVEL_ROW, encodeLevel(FEATURE_LEVEL));
    expect(await restored.level(restored.start(0, 1))).toBe(FEATURE_LEVEL);
  });
});
