import { afterEach, expect, it, vi } from 'vitest';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';
import { POLL } from '../../../../test/support/polls.ts';
import type { MemberRpc } from '../../../shared/api/call.ts';
import { limits } from '../../../shared/config.ts';

afterEach(() => vi.useRealTimers());

// A member whose clock is held never reaches the deadline of a read in its backlog.
it.each(['the gateway gives up', 'the client leaves at its deadline'])(
  'the member learns once that nobody awaits a range, when %s',
  async (end) => {
    vi.useFakeTimers();
    const members = new FakeMembers({ ETCD_INITIAL_CLUSTER: 'm1=do://m1' });
    const call = vi.fn<MemberRpc['call']>(() => new Promise(() => {}));
    const abandon = vi.fn();
    const stub = { call, abandon } as unknown as MemberRpc;
    vi.spyOn(members.env.MEMBER, 'getByName').mockReturnValue(stub);
    const left = new AbortController();
    const response = members.fetch('/v3/kv/range', {
      method: 'POST',
      body: '{"key":"YQ==","range_end":"Yg=="}',
      headers: { 'grpc-timeout': '4S' },
      signal: left.signal,
    });
    await vi.waitFor(() => expect(call).toHaveBeenCalled(), POLL);
    await vi.advanceTimersByTimeAsync(3_900);
    if (end.includes('client')) left.abort();
    await vi.advanceTimersByTimeAsync(100 + limits.deadlineGraceMs);
    expect((await response).ok).toBe(false);
    expect(abandon.mock.calls).toEqual([[call.mock.calls[0]?.[2].callId]]);
  },
);
