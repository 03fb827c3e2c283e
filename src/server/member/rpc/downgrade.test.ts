import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { ClusterVersionSetSchema } from '../../../shared/api/gen/command_pb.ts';
import {
  DowngradeRequest_DowngradeAction as Action,
  DowngradeRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import { downgrade } from './downgrade.ts';

const CONTEXT: CallContext = { token: null, timeoutMs: null, requireLeader: false };

describe('a downgrade', () => {
  let member: FakeMember;
  beforeEach(() => {
    member = new FakeMember();
    agree('3.5.0');
  });
  const agree = (version: string, featureLevel = 0) => {
    const value = create(ClusterVersionSetSchema, { version, featureLevel });
    member.apply({ case: 'clusterVersionSet', value });
  };
  const ask = async (action: Action, version = ''): Promise<string> => {
    try {
      const request = create(DowngradeRequestSchema, { action, version });
      return (await downgrade(member, request, CONTEXT)).version;
    } catch (error) {
      if (error instanceof EtcdError) return `${error.code} ${error.message}`;
      throw error;
    }
  };

  it.each([
    ['3.4', '3.5.0'],
    ['3.4.0', '3.5.0'],
    ['3.6', '3.5.0'],
    ['3.4.33', '3.5.0'],
    ['3.4.0-rc.1', '3.5.0'],
    ['3.5', `${Code.invalidArgument} etcdserver: invalid downgrade target version`],
    ['3.3.0', `${Code.invalidArgument} etcdserver: invalid downgrade target version`],
    ['2.4', `${Code.invalidArgument} etcdserver: invalid downgrade target version`],
    ['3', `${Code.invalidArgument} etcdserver: wrong downgrade target version format`],
    ['', `${Code.invalidArgument} etcdserver: wrong downgrade target version format`],
    ['v3.4', `${Code.invalidArgument} etcdserver: wrong downgrade target version format`],
  ])('to %s is validated', async (version, expected) => {
    expect(await ask(Action.VALIDATE, version)).toBe(expected);
    expect(member.machine.version.downgradeTarget).toBeNull();
  });

  it('can be enabled once and cancelled once', async () => {
    const inProgress = 'etcdserver: cluster has a downgrade job in progress';
    const none = `${Code.failedPrecondition} etcdserver: no inflight downgrade job`;
    expect(await ask(Action.CANCEL)).toBe(none);
    expect(await ask(Action.ENABLE, '3.4')).toBe('3.5.0');
    expect(member.machine.version.downgradeTarget).toBe('3.4.0');
    for (const action of [Action.ENABLE, Action.VALIDATE]) {
      expect(await ask(action, '3.4')).toBe(`${Code.failedPrecondition} ${inProgress}`);
    }
    expect(await ask(Action.CANCEL)).toBe('3.5.0');
    expect(await ask(Action.CANCEL)).toBe(none);
  });

  it.each(['3.4.0', '3.6.0'])('to %s lowers the version that clients see', async (target) => {
    agree('3.5.0', 4);
    agree('3.5.0', FEATURE_LEVEL);
    expect(await ask(Action.VALIDATE, target)).toBe('3.7.0');
    expect(await ask(Action.ENABLE, target)).toBe('3.5.0');
    expect(member.machine.version).toMatchObject({ version: '3.5.0', downgradeTarget: target });
  });

  describe('with a directory', () => {
    const unreachable = `${Code.unavailable} the directory is unreachable`;
    let isReachable: boolean;
    /** What the directory has got, each with the cluster's own target at that time. */
    let passed: (string | null)[][];
    beforeEach(() => {
      [isReachable, passed] = [false, []];
      const downgradeDirectory = async (target: string | null) => {
        if (!isReachable) throw new EtcdError(Code.unavailable, 'the directory is unreachable');
        passed.push([target, member.machine.version.downgradeTarget]);
      };
      Object.assign(member.environment, { downgradeDirectory });
    });

    it('fails until a repeat has reached it, after the cluster', async () => {
      expect(await ask(Action.ENABLE, '3.4')).toBe(unreachable);
      expect(member.machine.version.downgradeTarget).toBe('3.4.0');
      isReachable = true;
      expect(await ask(Action.ENABLE, '3.4')).toMatch(/downgrade job in progress/);
      expect(passed).toEqual([['3.4.0', '3.4.0']]);
    });

    it('is cancelled without it, and a repeat reaches it', async () => {
      await ask(Action.ENABLE, '3.4');
      expect(await ask(Action.CANCEL)).toBe('3.5.0');
      expect(member.environment.logged).toContain('warn: the directory is unreachable');
      expect(await ask(Action.CANCEL)).toBe(unreachable);
      isReachable = true;
      expect(await ask(Action.CANCEL)).toMatch(/no inflight downgrade job/);
      expect(passed).toEqual([[null, null]]);
    });
  });

  it('requires a cluster version and a valid action', async () => {
    member = new FakeMember();
    expect(await ask(Action.VALIDATE, '3.4')).toMatch(/cluster version not found/);
    expect(await ask(9 as Action, '3.4')).toBe(`${Code.unknown} etcdserver: unknown method`);
  });
});
