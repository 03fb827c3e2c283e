import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { FixedEndpoints } from '../../src/node/front/endpoints.ts';
import { forward } from '../../src/node/front/forwarder.ts';
import { SessionAttempts } from '../../src/node/front/session_attempts.ts';
import type { Operation, SessionClient } from '../../src/node/front/session_client.ts';
import type { CallReply } from '../../src/shared/api/call.ts';
import { Code, type ErrorName, EtcdError } from '../../src/shared/api/errors/error.ts';
import { encodeError } from '../../src/shared/api/errors/error_body.ts';
import { decodeJson } from '../../src/shared/api/json/json.ts';
import { methodOf, RPCS } from '../../src/shared/api/methods.ts';
import { descriptorOf } from '../../src/shared/api/protobuf/descriptors.ts';
import { encodeBinary } from '../../src/shared/api/protobuf/protobuf.ts';
import type { Repetition } from '../../src/shared/api/second_attempt.ts';
import { Action } from '../../src/shared/api/session/request.ts';
import type { Answer } from '../../src/shared/api/session/response.ts';
import { Hedges } from '../../src/shared/api/silence.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { Servers } from '../support/client/fake_servers.ts';
import { FakeMembers } from '../support/gateway/fake_members.ts';

/** One table of methods and errors, against every door that makes second attempts. */

interface Call {
  readonly path: string;
  readonly body: string;
  readonly hasKey: boolean;
  readonly repetition: Repetition | null;
}

const TIMEOUT_MS = 30_000;
/** A door has found a cold member silent by then. */
const SILENT_MS = 2_500;
const WRITING = '{"success":[{"request_put":{"key":"YQ=="}}]}';
const KEYED = ['kv/put', 'kv/deleterange', 'kv/increment', 'lease/grant'];

const call = (name: string, repetition: Call['repetition'], body = '{}', hasKey = false): Call => {
  return { path: `/v3/${name}`, body, hasKey, repetition };
};

const CALLS: readonly Call[] = [
  // A key changes nothing for a method that takes none.
  ...RPCS.filter(({ kind, keyedAs }) => kind === 'unary' && !keyedAs).map(({ path, effect }) =>
    call(path.slice('/v3/'.length), effect === 'read' ? 'harmless' : null, '{}', true),
  ),
  ...KEYED.flatMap((name) => [call(name, null), call(name, 'keyed', '{}', true)]),
  call('kv/txn', 'harmless'),
  call('kv/txn', 'harmless', '{}', true),
  call('kv/txn', null, WRITING),
  call('kv/txn', 'keyed', WRITING, true),
  call('lease/keepalive', 'harmless', '{"ID":"1"}'),
  call('lock/lock', 'waiter', '{"lease":"1"}'),
  call('election/campaign', 'waiter', '{"lease":"1"}'),
];

const of = EtcdError.of;
/** As locks and elections report it. */
const hidden = (name: ErrorName) => of(name).withCode(Code.unknown);

/** Each error, with the calls that it ends while their other attempt is open. */
const ERRORS: readonly (readonly [EtcdError, ...Repetition[]])[] = [
  [of('deadlineExceeded'), 'harmless', 'keyed', 'waiter'],
  [of('futureRevision'), 'harmless', 'keyed', 'waiter'],
  [of('notACounter'), 'harmless', 'keyed', 'waiter'],
  [of('permissionDenied'), 'harmless', 'waiter'],
  [new EtcdError(Code.unknown, 'auth: permission denied'), 'harmless', 'waiter'],
  [of('leaseNotFound'), 'harmless', 'waiter'],
  [hidden('leaseNotFound'), 'harmless', 'waiter'],
  [of('electionNoLeader'), 'harmless', 'waiter'],
  [of('electionNotLeader'), 'harmless', 'waiter'],
  [of('sessionExpired'), 'harmless', 'waiter'],
  [of('keyNotProvided'), 'harmless'],
  [of('authFailed'), 'harmless'],
  [of('noPasswordUser'), 'harmless'],
  [of('invalidAuthToken'), 'harmless'],
  [hidden('invalidAuthToken'), 'harmless'],
  [of('noLeader')],
  [hidden('noLeader')],
  [of('timeout')],
  [hidden('timeout')],
  [of('canceled')],
  [of('tooManyRequests')],
  [of('corrupt')],
  [of('internal')],
  [of('incrementUnsupported')],
  [of('idempotencyKeyForgotten')],
];

/** An attempt that has reached a member. */
interface Attempt {
  readonly timeoutMs: number;
  /** Null for a success. */
  reply(error: EtcdError | null): void;
}

/** A call whose first member is silent. */
interface Sent {
  readonly attempts: readonly Attempt[];
  /** The text of the caller's error, or null for a success. */
  readonly result: Promise<string | null>;
}

interface Door {
  send(call: Call): Promise<Sent>;
  /** Lets the door act on a reply. */
  settle(): Promise<unknown>;
}

const answerOf = (error: EtcdError | null) =>
  error ? encodeError(error) : { status: 200, body: '{"header":{"revision":"9"}}' };
const errorIn = async (response: Response) => (response.ok ? null : response.text());
const headersOf = ({ hasKey }: Call) => ({
  'grpc-timeout': `${TIMEOUT_MS}m`,
  ...(hasKey && { 'idempotency-key': 'key' }),
});
/** A door asks for the status on its own behalf too. */
const isOwn = (call: Call, path: string, body: string) =>
  path.endsWith(call.path) && !body.includes('ago_ms');
const inVirtualTime = () => vi.advanceTimersByTimeAsync(0);

const gateway: Door = {
  settle: inVirtualTime,
  async send(call) {
    vi.useFakeTimers();
    const members = new FakeMembers();
    const attempts: Attempt[] = [];
    let silent: string | undefined;
    for (const name of ['m1', 'm2', 'm3']) {
      members.behave(name, ({ path, body, context }) => {
        silent ??= name;
        return new Promise<CallReply>((resolve) => {
          const reply = (error: EtcdError | null) =>
            resolve({ ...answerOf(error), leader: 'm2', retry: false });
          if (isOwn(call, path, body)) attempts.push({ timeoutMs: context?.timeoutMs ?? 0, reply });
          else if (name !== silent) reply(null);
        });
      });
    }
    const result = members.post(call.path, call.body, headersOf(call)).then(errorIn);
    await vi.waitUntil(() => attempts.length > 0, { interval: 1, timeout: TIMEOUT_MS });
    await vi.advanceTimersByTimeAsync(SILENT_MS);
    return { attempts, result };
  },
};

const client: Door = {
  settle: inVirtualTime,
  async send(call) {
    vi.useFakeTimers();
    const attempts: Attempt[] = [];
    const serve = (isSilent: boolean) => (path: string, body: object, init: RequestInit) =>
      new Promise<Response>((resolve) => {
        const reply = (error: EtcdError | null) => {
          const { status, body } = answerOf(error);
          resolve(new Response(body, { status }));
        };
        const timeoutMs = Number.parseInt(new Headers(init.headers).get('grpc-timeout') ?? '', 10);
        const isProbe = isSilent && attempts.length > 0;
        if (isOwn(call, path, JSON.stringify(body)) && !isProbe)
          attempts.push({ timeoutMs, reply });
        else if (!isSilent) reply(null);
      });
    const servers = new Servers({ a: serve(true), b: serve(false) });
    const etcd = servers.open({ idempotency: call.hasKey, timeoutMs: TIMEOUT_MS });
    const request = call.body === WRITING ? { success: [{ requestPut: {} }] } : {};
    const result = etcd.call(call.path as '/v3/kv/txn', request).then(() => null, String);
    await vi.advanceTimersByTimeAsync(SILENT_MS);
    return { attempts, result };
  },
};

const sessions: Door = {
  settle: inVirtualTime,
  async send({ path, body, hasKey }) {
    vi.useFakeTimers();
    const attempts: Attempt[] = [];
    const connect = () =>
      ({
        begin: (_number: number, _request: Uint8Array, timeoutMs: number, to: Operation) => {
          const reply = (failure: EtcdError | null) => to.answered({ failure } as Answer);
          return attempts.push({ timeoutMs, reply });
        },
        watch: (_method: never, _needsLeader: boolean, silent: () => boolean) => {
          if (attempts.length === 1) setTimeout(silent, SILENT_MS);
          return () => {};
        },
        status: async () => null,
        cancel: () => {},
      }) as unknown as SessionClient;
    const method = must(methodOf(path), 'a method has this path');
    const idempotency = hasKey ? { key: 'key', since: 0 } : undefined;
    const head = { method, timeoutMs: TIMEOUT_MS, action: Action.send, idempotency };
    const others = { hedges: new Hedges(), needsLeader: true, exist: () => true, connect };
    const request = encodeBinary(descriptorOf(method.input), decodeJson(method.input, body));
    const result = new Promise<string | null>((resolve, reject) => {
      const answered = ({ failure }: Answer) => resolve(failure?.message ?? null);
      new SessionAttempts(head, { answered, lost: reject }, others).begin(connect(), request);
    });
    await vi.advanceTimersByTimeAsync(SILENT_MS);
    return { attempts, result };
  },
};

async function listening(): Promise<Server> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}
const urlOf = (server: Server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const [front, ...members] = await Promise.all([listening(), listening(), listening()]);
afterAll(() => {
  for (const server of [front, ...members]) server.close().closeAllConnections();
});

const forwarder: Door = {
  settle: async () => {
    for (let i = 0; i < 10; i++) await nextTurn();
  },
  async send(call) {
    const attempts: Attempt[] = [];
    for (const member of members) {
      member.removeAllListeners('request').on('request', async (request, response) => {
        const { url = '', headers } = request;
        const reply = (error: EtcdError | null) => {
          const answer = answerOf(error);
          response.writeHead(answer.status).end(answer.body);
        };
        const timeoutMs = Number.parseInt(`${headers['grpc-timeout']}`, 10);
        if (isOwn(call, url, await text(request))) attempts.push({ timeoutMs, reply });
        else reply(null);
      });
    }
    const endpoints = new FixedEndpoints(members.map(urlOf));
    let silent = () => true;
    for (const { responsiveness } of endpoints.available) {
      vi.spyOn(responsiveness, 'watch').mockImplementation((watched) => {
        if (attempts.length === 0) ({ silent } = watched);
        return () => {};
      });
    }
    const take = vi.spyOn(endpoints.hedges, 'take');
    front.once('request', async (request, response) => {
      const { isAnswered } = await forward(request, response, { endpoints });
      if (!isAnswered) response.writeHead(503).end('the outcome is unknown');
    });
    const init = { method: 'POST', body: call.body, headers: headersOf(call) };
    const result = fetch(urlOf(front) + call.path, init).then(errorIn);
    await vi.waitUntil(() => attempts.length > 0, { interval: 1, timeout: TIMEOUT_MS });
    const now = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => now() + SILENT_MS);
    silent();
    const count = 1 + take.mock.calls.length;
    await vi.waitUntil(() => attempts.length === count, { interval: 1, timeout: TIMEOUT_MS });
    vi.mocked(performance.now).mockRestore();
    return { attempts, result };
  },
};

const nameOf = ({ path, body, hasKey }: Call) => `${path} ${body}${hasKey ? ' with a key' : ''}`;

describe.each(Object.entries({ gateway, forwarder, sessions, client }))('at the %s', (_, door) => {
  // The client leaves a silent member before it waits at another one, and renews by a stream.
  const isOffered = ({ path, repetition }: Call) =>
    door !== client || (repetition !== 'waiter' && methodOf(path)?.kind === 'unary');
  const calls = CALLS.filter(isOffered);
  const samples = calls.filter(
    ({ path, repetition }) => repetition && /\/range|leader|txn|lock|keepalive/.test(path),
  );
  // The client gives an attempt only a share of the time, and gives a lost lock another code.
  const isOwnError = (error: EtcdError) =>
    EtcdError.is(error, 'deadlineExceeded') || EtcdError.is(error, 'sessionExpired');
  const errors = ERRORS.filter(([error]) => door !== client || !isOwnError(error));

  it('only these calls go to a second member, with the time that is left', async () => {
    for (const each of calls) {
      const { attempts, result } = await door.send(each);
      expect(attempts, nameOf(each)).toHaveLength(each.repetition ? 2 : 1);
      const last = must(attempts.at(-1), 'an attempt');
      if (each.repetition) expect(last.timeoutMs, nameOf(each)).toBeLessThan(TIMEOUT_MS - 2_000);
      last.reply(null);
      await door.settle();
      expect(await result).toBeNull();
    }
  });

  describe.each([
    ['first', 0],
    ['second', 1],
  ])('an error of the %s attempt', (_, failing) => {
    it.each(samples.map((each) => [nameOf(each), each] as const))('%s', async (_, each) => {
      for (const [error, ...ended] of errors) {
        const { attempts, result } = await door.send(each);
        const ends = ended.includes(each.repetition as Repetition);
        attempts[failing]?.reply(error);
        await door.settle();
        // The other attempt stays open for ever if its reply must not matter.
        if (!ends) attempts[1 - failing]?.reply(null);
        await door.settle();
        expect(await result, error.message).toEqual(
          ends ? expect.stringContaining(error.message) : null,
        );
      }
    });
  });
});

it.each([
  ['joins again if its other attempt has failed, and may have removed the key', true],
  ['ends if its key is gone for another reason', false],
])('a waiter at the gateway %s', async (_, hasFailed) => {
  const { attempts, result } = await gateway.send(call('lock/lock', 'waiter', '{"lease":"1"}'));
  if (hasFailed) attempts[1]?.reply(hidden('noLeader'));
  await gateway.settle();
  attempts[0]?.reply(of('sessionExpired'));
  await gateway.settle();
  expect(attempts).toHaveLength(hasFailed ? 3 : 2);
  attempts[2]?.reply(null);
  expect(await result).toEqual(hasFailed ? null : expect.stringContaining('session is expired'));
});
