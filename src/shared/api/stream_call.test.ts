import { describe, expect, test } from 'vitest';
import type { CallContext } from './call.ts';
import { decodeHints, decodeStreamCall, encodeHints, encodeStreamCall } from './stream_call.ts';

const CONTEXT: CallContext = { token: 'a.b', timeoutMs: 5, requireLeader: true };

describe('stream call', () => {
  test.each(['stream', 'events', 'socket', 'wait'] as const)('%s round-trips', (delivery) => {
    const call = { delivery, path: '/v3/watch', context: CONTEXT };
    expect(decodeStreamCall(encodeStreamCall(call, {}))).toEqual(call);
  });

  test('accepts tokens and paths that are invalid in headers and URLs', () => {
    const context = { ...CONTEXT, token: 'ключ\r\nx: y' };
    const call = { delivery: 'socket', path: '/v3/a?b#c d', context } as const;
    expect(decodeStreamCall(encodeStreamCall(call, {}))).toEqual(call);
  });

  test('carries the body', async () => {
    const call = { delivery: 'stream', path: '/v3/watch', context: CONTEXT } as const;
    const request = encodeStreamCall(call, { method: 'POST', body: '{}' });
    expect(await request.text()).toBe('{}');
  });

  test.each(['http://member/raft', 'http://member/stream/%2Fv3%2Fwatch', 'http://member/other/x'])(
    'is null for %s without a context',
    (url) => {
      expect(decodeStreamCall(new Request(url))).toBeNull();
    },
  );
});

describe('hints', () => {
  test.each([
    { leader: null, retry: false, isAbsent: false },
    { leader: 'm 2', retry: true, isAbsent: true },
  ])('%j', (hints) => {
    expect(decodeHints(new Headers(encodeHints(hints)))).toEqual(hints);
  });
});
