import { describe, expect, it, vi } from 'vitest';
import { LIMITED, TOO_MANY } from '../../shared/api/errors/client_errors.ts';
import { platformClock } from '../clock.ts';
import { Code, connectionLost, deadlineExceeded, EtcdError, errorOf } from '../error.ts';
import type { AuthOptions } from '../options.ts';
import { Calls } from './calls.ts';
import type { CallContext, Channel } from './channel.ts';
import { streamingCall } from './long_calls.ts';
import { Tokens } from './tokens.ts';

type Answer = (path: string, context: CallContext) => object;

/** An endpoint that responds as the test defines, and records its requests. */
class FakeChannel implements Channel {
  readonly requests: string[] = [];
  answer: Answer;
  leads: boolean | null = null;
  closed = false;

  constructor(answer: Answer = () => ({ header: { revision: 7 } })) {
    this.answer = answer;
  }

  encode(): string {
    return '';
  }

  async unary(path: string, _request: unknown, context: CallContext): Promise<never> {
    this.requests.push(context.token === null ? path : `${path} as ${context.token}`);
    return this.answer(path, context) as never;
  }

  // biome-ignore lint/correctness/useYield: no test reads a response of this stream
  async *stream(path: string, _request: unknown, context: CallContext): AsyncGenerator<never> {
    await this.unary(path, null, context);
  }

  close(): void {
    this.closed = true;
  }
}

function callsOf(channels: readonly FakeChannel[], auth: AuthOptions | null = null): Calls {
  return new Calls(channels, new Tokens(auth), {
    timeoutMs: 400,
    requireLeader: false,
    clock: platformClock,
  });
}

const fails = (error: Error) => () => {
  throw error;
};

describe('a read', () => {
  it('moves to the next endpoint when a connection is lost, and stays there', async () => {
    const lost = new FakeChannel(fails(connectionLost(true)));
    const good = new FakeChannel();
    const calls = callsOf([lost, good]);
    for (let i = 0; i < 3; i++) await calls.unary('/v3/kv/range', {});
    expect([lost.requests.length, good.requests.length]).toEqual([1, 3]);
    expect(calls.seenRevision).toBe(7);
  });

  it('is retried until its timeout, and then fails with the last error', async () => {
    const lost = new FakeChannel(fails(errorOf(Code.unavailable, 'etcdserver: leader changed')));
    const error = await callsOf([lost])
      .unary('/v3/kv/range', {})
      .catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ message: 'etcdserver: leader changed' });
    expect(lost.requests.length).toBeGreaterThan(2);
  });

  it('keeps that error if its last attempt had almost no time', async () => {
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now');
    const down = new FakeChannel(() => {
      const isFirst = down.requests.length === 1;
      clock.mockImplementation(() => now() + (isFirst ? 92_000 : 100_000));
      if (isFirst) throw errorOf(Code.unavailable, 'ECONNREFUSED');
      throw new EtcdError(Code.deadlineExceeded, 'context deadline exceeded', 'unknown');
    });
    const options = { timeoutMs: 100_000, requireLeader: false, clock: platformClock };
    const read = new Calls([down], new Tokens(null), options).unary('/v3/kv/range', {});
    await expect(read.finally(() => clock.mockRestore())).rejects.toThrow('ECONNREFUSED');
    expect(down.requests).toHaveLength(2);
  });

  it('is not retried after a long wait in the backlog of a member', async () => {
    const busy = new FakeChannel(async () => {
      await new Promise((resolve) => setTimeout(resolve, 160));
      throw errorOf(Code.resourceExhausted, TOO_MANY);
    });
    await expect(callsOf([busy]).unary('/v3/kv/range', {})).rejects.toThrow(TOO_MANY);
    expect(busy.requests).toHaveLength(1);
  });

  it.each([
    ['an invalid request', errorOf(Code.invalidArgument, 'etcdserver: key is not provided')],
    ['an error that is not from etcd', new TypeError('no')],
  ])('is not retried after %s', async (_, error) => {
    const channel = new FakeChannel(fails(error));
    await expect(callsOf([channel]).unary('/v3/kv/range', {})).rejects.toBe(error);
    expect(channel.requests.length).toBe(1);
  });
});

describe('a write', () => {
  it('fails with the reason if its time ends before the last attempt is sent', async () => {
    const lost = connectionLost(false);
    const channel = new FakeChannel(() => {
      throw channel.requests.length === 1 ? lost : deadlineExceeded('none');
    });
    await expect(callsOf([channel]).unary('/v3/kv/put', {})).rejects.toBe(lost);
    expect(channel.requests.length).toBeGreaterThan(1);
  });

  it.each([
    ['the connection was lost', connectionLost(true)],
    ['the server timed out', errorOf(Code.unavailable, 'etcdserver: request timed out')],
    ['the server stopped', errorOf(Code.unavailable, 'etcdserver: server stopped')],
    ['the error is unknown', errorOf(Code.unknown, 'something')],
  ])('is not retried without a key when %s', async (_, error) => {
    const channel = new FakeChannel(fails(error));
    const calls = callsOf([channel, channel]);
    await expect(calls.unary('/v3/kv/compaction', {})).rejects.toBe(error);
    expect([error.outcome, channel.requests.length]).toEqual(['unknown', 1]);
  });

  it.each([
    ['there was no connection', connectionLost(false)],
    ['there was no leader', errorOf(Code.unavailable, 'etcdserver: no leader')],
    [
      'there were too many requests',
      errorOf(Code.resourceExhausted, 'etcdserver: too many requests'),
    ],
    ['the cluster has a limit', errorOf(Code.resourceExhausted, `${LIMITED}: it is 5 per second`)],
    ['the member was starting', errorOf(Code.unavailable, 'etcdserver: starting', true)],
  ])('is retried when %s', async (_, error) => {
    const channel = new FakeChannel(fails(error));
    const good = new FakeChannel();
    await callsOf([channel, good]).unary('/v3/kv/put', {});
    expect([error.outcome, channel.requests.length, good.requests.length]).toEqual(['none', 1, 1]);
  });

  it('is not retried when the database is full', async () => {
    const text = 'etcdserver: mvcc: database space exceeded';
    const channel = new FakeChannel(fails(errorOf(Code.resourceExhausted, text)));
    await expect(callsOf([channel]).unary('/v3/kv/put', {})).rejects.toThrow(text);
    expect(channel.requests.length).toBe(1);
  });

  it('has an unknown outcome if any of its attempts has', async () => {
    const lost = new FakeChannel(fails(connectionLost(true)));
    const full = new FakeChannel(fails(errorOf(Code.resourceExhausted, 'no space')));
    const grant = callsOf([lost, full]).unary('/v3/lease/grant', {}, { idempotent: true });
    await expect(grant).rejects.toMatchObject({ message: 'no space', outcome: 'unknown' });
  });

  it('is always retried if it is idempotent', async () => {
    const lost = new FakeChannel(fails(connectionLost(true)));
    const good = new FakeChannel();
    await callsOf([lost, good]).unary('/v3/lease/grant', {}, { idempotent: true });
    expect(good.requests.length).toBe(1);
  });
});

describe('a client', () => {
  it('stops waiting when the caller aborts', async () => {
    const lost = new FakeChannel(fails(connectionLost(true)));
    const abort = new AbortController();
    const call = callsOf([lost]).unary('/v3/kv/range', {}, { signal: abort.signal, timeoutMs: 0 });
    abort.abort(new Error('gone'));
    await expect(call).rejects.toThrow('gone');
  });

  it('rejects calls after it is closed', async () => {
    const channel = new FakeChannel();
    const calls = callsOf([channel]);
    calls.close();
    calls.close();
    await expect(calls.unary('/v3/kv/range', {})).rejects.toThrow('the client is closed');
    expect([channel.closed, channel.requests]).toEqual([true, []]);
  });

  it('logs in once for all calls, and again when the token expires', async () => {
    let logins = 0;
    const channel = new FakeChannel((path, { token }) => {
      if (path === '/v3/auth/authenticate') return { token: `t${++logins}` };
      if (token === 't1' && logins === 1) {
        throw errorOf(Code.unauthenticated, 'etcdserver: invalid auth token');
      }
      return {};
    });
    const calls = callsOf([channel], { username: 'ann', password: 'secret' });
    await calls.unary('/v3/kv/put', {});
    await Promise.all([calls.unary('/v3/kv/put', {}), calls.unary('/v3/kv/put', {})]);
    expect(channel.requests).toEqual([
      '/v3/auth/authenticate',
      '/v3/kv/put as t1',
      '/v3/auth/authenticate',
      '/v3/kv/put as t2',
      '/v3/kv/put as t2',
      '/v3/kv/put as t2',
    ]);
  });

  it('sends no token if authentication is off, and never replaces a configured token', async () => {
    const off = new FakeChannel((path) => {
      if (path !== '/v3/auth/authenticate') return {};
      throw errorOf(Code.failedPrecondition, 'etcdserver: authentication is not enabled');
    });
    await callsOf([off], { username: 'ann' }).unary('/v3/kv/put', {});
    expect(off.requests).toEqual(['/v3/auth/authenticate', '/v3/kv/put']);
    const given = new FakeChannel(fails(errorOf(16, 'etcdserver: invalid auth token')));
    const calls = callsOf([given], { token: 'mine' });
    await expect(calls.unary('/v3/kv/put', {})).rejects.toThrow('invalid auth token');
    expect(given.requests).toEqual(['/v3/kv/put as mine']);
  });

  it('switches to the leader after one search', async () => {
    const channels = [new FakeChannel(), new FakeChannel(), new FakeChannel()];
    const [first, second, third] = channels as [FakeChannel, FakeChannel, FakeChannel];
    const calls = callsOf(channels);
    await calls.unary('/v3/kv/put', {});
    first.leads = false;
    second.leads = false;
    third.leads = true;
    for (let i = 0; i < 3; i++) await calls.unary('/v3/kv/put', {});
    expect(channels.map(({ requests }) => requests.length)).toEqual([1, 0, 3]);
    // The leader may not be among the endpoints.
    third.leads = false;
    for (let i = 0; i < 3; i++) await calls.unary('/v3/kv/put', {});
    expect(channels.map(({ requests }) => requests.length)).toEqual([1, 0, 6]);
  });

  it('does not return to a leader that stopped responding', async () => {
    const channels = [new FakeChannel(), new FakeChannel(), new FakeChannel()];
    const [first, second, third] = channels as [FakeChannel, FakeChannel, FakeChannel];
    first.leads = false;
    second.leads = false;
    third.answer = fails(connectionLost(true));
    const calls = callsOf(channels);
    for (let i = 0; i < 3; i++) await calls.unary('/v3/kv/range', {});
    expect(channels.map(({ requests }) => requests.length)).toEqual([3, 0, 1]);
  });

  it('sends the next stream to another endpoint after a failure', async () => {
    const lost = new FakeChannel(fails(connectionLost(true)));
    const good = new FakeChannel();
    const calls = callsOf([lost, good]);
    await expect(streamingCall(calls, '/v3/watch', {}).next()).rejects.toThrow(
      'connection was lost',
    );
    await streamingCall(calls, '/v3/watch', {}).next();
    expect(good.requests).toEqual(['/v3/watch']);
  });
});
