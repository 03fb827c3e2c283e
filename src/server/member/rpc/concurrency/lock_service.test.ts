import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { settled } from '../../../../../test/support/member/fake_environment.ts';
import { FakeMember } from '../../../../../test/support/member/fake_member.ts';
import { suspend } from '../../../../../test/support/member/tasks.ts';
import { admitAs } from '../../../../shared/api/auth/admission.ts';
import type { CallContext } from '../../../../shared/api/call.ts';
import { EtcdError } from '../../../../shared/api/errors/error.ts';
import {
  LockRequestSchema,
  type LockResponse,
  UnlockRequestSchema,
} from '../../../../shared/api/gen/lock_pb.ts';
import { waiterKey } from '../../../../shared/api/second_attempt.ts';
import { limits } from '../../../../shared/config.ts';
import { must } from '../../../../shared/lib/assert.ts';
import { textOf, utf8 } from '../../../../shared/lib/bytes.ts';
import type { Route } from '../../requests/service.ts';
import { LockQueue } from './lock_queue.ts';
import { lockService } from './lock_service.ts';

const CONTEXT: CallContext = { token: null, timeoutMs: null, requireLeader: false };
const EXPIRED = { code: 2, message: 'mutex: session is expired' };

/** A call in flight, with its outcome once it has one. */
interface Call {
  readonly hangUp: () => void;
  answer: string | null;
  error: EtcdError | null;
  revision: bigint | null;
}

describe('a lock', () => {
  let member: FakeMember;
  let queue: LockQueue;
  let routes: readonly Route[];

  beforeEach(() => {
    member = new FakeMember();
    queue = new LockQueue(member);
    routes = lockService(member, queue);
    member.single.enableFeatures();
    for (const lease of [1n, 2n, 3n, 4n]) member.single.grant(lease);
  });

  async function lock(
    lease: bigint,
    context: Partial<CallContext> = {},
    name = 'L',
    at = routes,
  ): Promise<Call> {
    const hungUp = new AbortController();
    const call: Call = { hangUp: () => hungUp.abort(), answer: null, error: null, revision: null };
    const request = create(LockRequestSchema, { name: utf8(name), lease });
    const { serve } = must(at[0], 'no route');
    serve(request as never, { ...CONTEXT, ...context }, hungUp.signal).then(
      (response) => {
        const { key, header } = response as LockResponse;
        call.answer = textOf(key);
        call.revision = must(header, 'no header').revision;
      },
      (error) => {
        call.error = error;
      },
    );
    await settled();
    return call;
  }

  async function unlock(key: string): Promise<void> {
    const request = create(UnlockRequestSchema, { key: utf8(key) });
    await must(routes[1], 'no route').serve(request as never, CONTEXT);
    await settled();
  }

  /** Delays all writes until the returned function is called. */
  function holdWrites(): () => Promise<void> {
    let release = () => {};
    member.fakeNode.writable = new Promise((resolve) => {
      release = resolve;
    });
    return async () => {
      release();
      await settled();
    };
  }

  it('has one owner at a time, in the order of requests', async () => {
    const first = await lock(3n);
    const second = await lock(1n);
    const third = await lock(2n);
    expect([first.answer, second.answer, third.answer]).toEqual(['L/3', null, null]);
    expect(member.keys()).toEqual(['L/1=', 'L/2=', 'L/3=']);
    await unlock('L/3');
    expect([second.answer, third.answer]).toEqual(['L/1', null]);
    expect(second.revision).toBe(BigInt(member.machine.revision));
    await unlock('L/1');
    expect(third.answer).toBe('L/2');
    expect(queue.waiting).toBe(0);
    expect(member.watches.stats.watchers).toBe(0);
  });

  describe('for a client that the deployment has admitted', () => {
    const REFUSED = 'etcdserver: invalid auth token';
    const sponsor = { token: 't', user: 'ann', members: [], checkedMs: 0 };
    const admission = { ...admitAs('root'), sponsor };
    let isPermitted: boolean;

    beforeEach(async () => {
      isPermitted = true;
      Object.assign(member.environment, {
        named: { access: { isPermitted: async () => isPermitted } },
      });
      await lock(1n);
    });

    it.each([
      ['its credential has expired', { ...admitAs('root'), expiresMs: 100 }],
      ['its user has lost the permission', admission],
    ])('leaves the queue when %s', async (_, own) => {
      const waiting = await lock(2n, { admission: own });
      isPermitted = false;
      await member.pass(limits.clusterAccessMs + limits.contestSweepMs);
      expect([waiting.error?.message, member.keys()]).toEqual([REFUSED, ['L/1=']]);
    });

    it('goes to the next one if the admission has ended since the last check', async () => {
      const waiting = await lock(2n, { admission: { ...admitAs('root'), expiresMs: 1 } });
      const next = await lock(3n);
      await member.pass(1);
      await unlock('L/1');
      expect([waiting.error?.message, next.answer]).toEqual([REFUSED, 'L/3']);
    });

    it('is granted after a long wait while the permission holds', async () => {
      const waiting = await lock(2n, { admission });
      await member.pass(limits.clusterAccessMs + limits.contestSweepMs);
      await unlock('L/1');
      expect(waiting.answer).toBe('L/2');
    });
  });

  it('is returned to its owner again without a write', async () => {
    const first = await lock(1n);
    const { revision } = member.machine;
    const again = await lock(1n);
    expect(again.answer).toBe(first.answer);
    expect(member.machine.revision).toBe(revision);
  });

  it('can be requested again by a waiting client', async () => {
    await lock(1n);
    const second = await lock(2n);
    const again = await lock(2n);
    expect(queue.waiting).toBe(2);
    await unlock('L/1');
    expect([second.answer, again.answer]).toEqual(['L/2', 'L/2']);
  });

  it('passes to the next client when the lease of its owner expires', async () => {
    await lock(1n);
    const second = await lock(2n);
    member.apply({
      case: 'leaseRevoke',
      value: { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID: 1n },
    });
    await settled();
    expect(second.answer).toBe('L/2');
  });

  it('is not granted to a client whose lease has expired', async () => {
    await lock(1n);
    const second = await lock(2n);
    // Both leases end before the read, so the second key never was the oldest at any revision.
    for (const ID of [2n, 1n]) {
      const value = { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID } as const;
      member.apply({ case: 'leaseRevoke', value });
    }
    await settled();
    expect(second.answer).toBeNull();
    expect(second.error).toMatchObject(EXPIRED);
  });

  it('is not granted if the lease expires before the state is confirmed', async () => {
    await lock(1n);
    const second = await lock(2n);
    member.fakeNode.beforeConfirmed = () => {
      member.fakeNode.beforeConfirmed = () => {};
      member.single.revoke(2n);
      // The lease is granted again at once, with a new key of the same name: another holder.
      member.single.grant(2n);
      member.single.put('L/2', '', { lease: 2n });
    };
    member.apply({
      case: 'leaseRevoke',
      value: { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID: 1n },
    });
    await settled();
    expect(second.error).toMatchObject(EXPIRED);
  });

  it('is not granted if its key is attached to another lease', async () => {
    member.single.put('L/1', '', { lease: 2n });
    expect((await lock(1n)).error).toMatchObject(EXPIRED);
  });

  it('gets a lease of one minute by default', async () => {
    const { answer } = await lock(0n);
    const id = must(member.machine.leases().at(-1), 'no lease').id;
    expect(answer).toBe(`L/${id.toString(16)}`);
    expect(member.machine.lease(id)?.ttlSeconds).toBe(60n);
  });

  it('has the sign of its lease in its key', async () => {
    member.single.grant(-26n);
    expect((await lock(-26n)).answer).toBe('L/-1a');
    expect((await lock(1n, {}, '')).answer).toBe('/1');
  });

  it('requires an existing lease', async () => {
    const { error } = await lock(9n);
    expect(error).toMatchObject({ code: 2, message: 'etcdserver: requested lease not found' });
    expect(member.keys()).toEqual([]);
  });

  it('is released with any key, but not with an empty one', async () => {
    await unlock('nothing');
    await expect(unlock('')).rejects.toMatchObject({
      code: 2,
      message: 'etcdserver: key is not provided',
    });
  });

  describe('with a client that stops waiting', () => {
    it('is not blocked: the key is deleted when the client disconnects', async () => {
      await lock(1n);
      const second = await lock(2n);
      const third = await lock(3n);
      second.hangUp();
      await settled();
      expect(second.error).toMatchObject({ code: 1, message: 'context canceled' });
      expect(member.keys()).toEqual(['L/1=', 'L/3=']);
      await unlock('L/1');
      expect(third.answer).toBe('L/3');
      expect(queue.waiting).toBe(0);
      expect(member.watches.stats.watchers).toBe(0);
    });

    it('is not lost to an earlier request of the same client', async () => {
      await lock(1n);
      const first = await lock(2n);
      member.fakeNode.beforeConfirmed = () => {
        member.fakeNode.beforeConfirmed = () => {};
        member.single.delete('L/1');
      };
      // The client repeats the call, and owns the lock before the first call is cleaned up.
      first.hangUp();
      const again = await lock(2n);
      await settled();
      expect(again.answer).toBe('L/2');
      expect(member.keys()).toEqual(['L/2=']);
    });

    it('is not blocked if the key was still being written', async () => {
      await lock(1n);
      const written = holdWrites();
      const canceled = await lock(2n);
      const late = await lock(3n, { timeoutMs: 100 });
      canceled.hangUp();
      await member.pass(limits.contestSweepMs);
      expect(canceled.error).toMatchObject({ code: 1 });
      expect(late.error).toMatchObject({ code: 4 });
      await written();
      expect(member.keys()).toEqual(['L/1=']);
      expect(queue.waiting).toBe(0);
    });

    it('is free if that client would have been the first owner', async () => {
      const written = holdWrites();
      const canceled = await lock(1n);
      canceled.hangUp();
      await written();
      expect(canceled.error).toMatchObject({ code: 1 });
      expect(member.keys()).toEqual([]);
    });

    it('is free if the client disconnects just as it becomes the owner', async () => {
      await lock(1n);
      const second = await lock(2n);
      member.fakeNode.beforeConfirmed = () => {
        member.fakeNode.beforeConfirmed = () => {};
        second.hangUp();
      };
      await unlock('L/1');
      expect(second.error).toMatchObject({ code: 1 });
      expect(member.keys()).toEqual([]);
    });

    it('is not blocked if the client disconnects during the confirmation', async () => {
      await lock(1n);
      const hungUp = new AbortController();
      member.fakeNode.beforeConfirmed = () => hungUp.abort();
      const request = create(LockRequestSchema, { name: utf8('L'), lease: 2n });
      const serving = must(routes[0], 'no route').serve(request as never, CONTEXT, hungUp.signal);
      await expect(serving).rejects.toMatchObject({ code: 1 });
      await settled();
      expect(member.keys()).toEqual(['L/1=']);
    });

    it('stays with a client that repeats its request at another member', async () => {
      await lock(1n);
      const first = await lock(2n);
      const elsewhere = lockService(member, new LockQueue(member));
      const again = await lock(2n, {}, 'L', elsewhere);
      await unlock('L/1');
      expect([first.answer, again.answer]).toEqual(['L/2', 'L/2']);
      const canceled = await lock(2n);
      canceled.hangUp();
      await settled();
      expect(member.keys()).toEqual(['L/2=']);
    });

    it('is not revoked from a client that repeats its request at another member', async () => {
      await lock(1n);
      const first = await lock(2n);
      member.fakeNode.beforeConfirmed = () => {
        member.fakeNode.beforeConfirmed = () => {};
        member.single.delete('L/1');
      };
      const elsewhere = lockService(member, new LockQueue(member));
      const again = await lock(2n, {}, 'L', elsewhere);
      first.hangUp();
      await settled();
      expect(again.answer).toBe('L/2');
      expect(member.keys()).toEqual(['L/2=']);
    });

    it("deletes the key at the client's deadline", async () => {
      await lock(1n);
      const second = await lock(2n, { timeoutMs: 5_000 });
      await member.pass(4_900);
      expect(second.error).toBeNull();
      await member.pass(100 + limits.contestSweepMs);
      expect(second.error).toMatchObject({ code: 4, message: 'context deadline exceeded' });
      expect(member.keys()).toEqual(['L/1=']);
    });

    it('fails after a long time without a leader, or sooner if the client requires one', async () => {
      await lock(1n);
      const plain = await lock(2n);
      const strict = await lock(3n, { requireLeader: true });
      await member.pass(1_000);
      member.fakeNode.leader = null;
      await member.pass(3_500);
      expect(strict.error?.message).toBe('etcdserver: no leader');
      expect(plain.error).toBeNull();
      await member.pass(4_000);
      expect(plain.error).toMatchObject({ code: 2, message: 'etcdserver: no leader' });
      expect(member.keys()).toEqual(['L/1=', 'L/2=', 'L/3=']);
      member.fakeNode.leader = '2';
      await member.pass(limits.contestSweepMs);
      expect(member.keys()).toEqual(['L/1=']);
    });

    it('continues to wait during a change of leader', async () => {
      await lock(1n);
      const second = await lock(2n);
      for (let change = 0; change < 5; change++) {
        member.fakeNode.leader = null;
        await member.pass(2_000);
        member.fakeNode.leader = '2';
        await member.pass(2_000);
      }
      await unlock('L/1');
      expect(second.answer).toBe('L/2');
    });
  });

  it('tells a waiter at once that its key is gone', async () => {
    await lock(1n);
    const [deleted, revoked] = [await lock(2n), await lock(3n)];
    await unlock('L/2');
    expect([deleted.error, revoked.error]).toMatchObject([EXPIRED, null]);
    member.apply({
      case: 'leaseRevoke',
      value: { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID: 3n },
    });
    await settled();
    expect(revoked.error).toMatchObject(EXPIRED);
    expect([queue.waiting, member.watches.stats.watchers]).toEqual([0, 0]);
  });

  it('ignores the idempotency key of a client', async () => {
    const idempotency = { key: 'the same for each call', since: 0 };
    for (let i = 0; i < 2; i++) {
      expect((await lock(1n, { idempotency })).answer).toBe('L/1');
      await unlock('L/1');
    }
  });

  describe('with a call at two members', () => {
    const FIRST = { idempotency: waiterKey(undefined, () => 'call') };
    const REPEAT = { idempotency: { ...FIRST.idempotency, since: 1 } };
    const elsewhere = (context: Partial<CallContext>) =>
      lock(2n, context, 'L', lockService(member, new LockQueue(member)));

    /** The next write fails as unknown when the returned function is called. */
    function loseWrite(isApplied: boolean): () => Promise<void> {
      let fail = () => {};
      vi.spyOn(member.fakeNode, 'propose').mockImplementationOnce((request, _, done, ...rest) => {
        if (isApplied) member.fakeNode.commit(request, ...rest);
        fail = () => done({ error: EtcdError.of('timeout') });
      });
      return async () => {
        fail();
        await settled();
      };
    }

    describe.each([
      ['a repeat', FIRST, REPEAT],
      ['a later call', {}, {}],
    ])('leaves the key to %s', (_, earlier, later) => {
      it.each([true, false])('if the first write times out (applied: %s)', async (isApplied) => {
        await lock(1n);
        const fail = loseWrite(isApplied);
        const first = await lock(2n, earlier);
        const second = await elsewhere(later);
        await lock(3n);
        await fail();
        expect(first.error?.message).toBe('etcdserver: request timed out');
        await unlock('L/1');
        expect(second.answer).toBe('L/2');
      });

      it('if the first is cancelled, and removes it with the last', async () => {
        await lock(1n);
        const calls = [await lock(2n, earlier), await elsewhere(later), await elsewhere(later)];
        for (const call of calls) {
          expect([call.error, member.keys()]).toEqual([null, ['L/1=', 'L/2=']]);
          call.hangUp();
          await settled();
        }
        expect(member.keys()).toEqual(['L/1=']);
      });
    });

    it('leaves the key to the first attempt if the write of the repeat times out', async () => {
      await lock(1n);
      const first = await lock(2n, FIRST);
      const fail = loseWrite(true);
      await elsewhere(REPEAT);
      await fail();
      await unlock('L/1');
      expect(first.answer).toBe('L/2');
    });

    it('leaves the key to the repeat if the first attempt comes late, and then ends', async () => {
      await lock(1n);
      const second = await elsewhere(REPEAT);
      (await lock(2n, FIRST)).hangUp();
      await settled();
      await unlock('L/1');
      expect(second.answer).toBe('L/2');
    });

    it.each([
      ['creates', async () => {}],
      ['takes over', () => elsewhere({})],
    ])('removes the key that a write with an unknown outcome %s', async (_, before) => {
      await lock(1n);
      const earlier = await before();
      const { propose } = member.fakeNode;
      // The first write only finds the key.
      if (earlier) vi.spyOn(member.fakeNode, 'propose').mockImplementationOnce(propose);
      const fail = loseWrite(true);
      await lock(2n, FIRST);
      earlier?.hangUp();
      await settled();
      expect(member.keys()).toEqual(['L/1=', 'L/2=']);
      await fail();
      expect(member.keys()).toEqual(['L/1=']);
    });

    it.each([
      ['first attempt', REPEAT, FIRST],
      ['repeat', FIRST, REPEAT],
    ])('stays released if the %s comes late, and is not cancelled', async (_, timely, late) => {
      expect((await lock(2n, timely)).answer).toBe('L/2');
      await unlock('L/2');
      expect((await elsewhere(late)).error).toMatchObject(EXPIRED);
      expect(member.keys()).toEqual([]);
    });

    it('stays with the attempt that has won if the one that created its key ends', async () => {
      const hungUp = new AbortController();
      const request = create(LockRequestSchema, { name: utf8('L'), lease: 2n });
      let respond = () => {};
      vi.spyOn(member.fakeNode, 'propose').mockImplementationOnce((command, _, done, ...rest) => {
        const result = member.fakeNode.commit(command, ...rest);
        respond = () => done({ result });
      });
      const context = { ...CONTEXT, ...REPEAT };
      const repeat = must(routes[0], 'no route').serve(request as never, context, hungUp.signal);
      await settled();
      expect((await elsewhere(FIRST)).answer).toBe('L/2');
      hungUp.abort();
      await expect(repeat).rejects.toMatchObject({ code: 1 });
      respond();
      await settled();
      expect(member.keys()).toEqual(['L/2=']);
    });
  });

  it('makes a sleeping member check its leader while a client waits', async () => {
    member.fakeNode.peers.push('2', '3');
    await lock(1n);
    const waiting = await lock(2n);
    const barrier = vi.spyOn(member.fakeNode, 'barrier');
    expect(suspend(member.quorumCheck)).toBeNull();
    member.environment.advance(limits.quorumReadMs);
    expect(barrier).toHaveBeenCalledOnce();
    waiting.hangUp();
    await settled();
    barrier.mockClear();
    member.environment.advance(limits.quorumReadMs);
    expect(barrier).not.toHaveBeenCalled();
  });

  it('has a limited number of waiting clients', async () => {
    await lock(1n);
    for (let i = 0; i < limits.contestWaitersMax; i++) void lock(2n);
    await settled();
    expect(queue.waiting).toBe(limits.contestWaitersMax);
    const { error } = await lock(3n);
    expect(error).toBeInstanceOf(EtcdError);
    expect(error?.code).toBe(8);
  });
});
