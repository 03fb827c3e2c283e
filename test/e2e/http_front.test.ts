import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { methodOf } from '../../src/shared/api/methods.ts';
import { descriptorOf } from '../../src/shared/api/protobuf/descriptors.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { REQUEST_FORMS, statusesFor } from '../support/node/request_forms.ts';
import { freeFirstPort, type RunningCluster, Workshop } from './cluster.ts';
import { badBodies } from './malformed.ts';

/**
 * The client port serves some requests over sessions, and forwards the others to the member. In
 * both cases the responses are identical, byte by byte, to those of the member's own port. Requests
 * that the runtime would reject at that port are converted first.
 */

const workshop = new Workshop();
let cluster: RunningCluster;
let port = 0;

beforeAll(async () => {
  port = await freeFirstPort();
  cluster = await workshop.launch({ dataDir: workshop.dataDir(), port });
}, 60_000);

afterAll(() => workshop.clear());

/** Silence after which no further response is expected: before the first byte, and after it. */
const SILENT_MS = 10_000;
const QUIET_MS = 2_000;

/**
 * Sends these bytes, one per character. @returns the received bytes, once all responses are
 * complete, the server closes the connection, or it stays silent
 */
function exchange(at: number, pieces: readonly string[], closes = false): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port: at, noDelay: true, allowHalfOpen: true });
    const requests = pieces.join('').split(/ HTTP\/1\.\d\r\n/).length - 1;
    let text = '';
    let quiet: NodeJS.Timeout | undefined;
    const finish = (): void => {
      clearTimeout(quiet);
      socket.destroy();
      resolve(text);
    };
    const finishAfter = (ms: number): void => {
      clearTimeout(quiet);
      if (!socket.destroyed) quiet = setTimeout(finish, ms);
    };
    socket.on('data', (bytes) => {
      text += bytes.toString('latin1');
      if (!closes && answersIn(text) === requests) return finish();
      finishAfter(QUIET_MS);
    });
    socket.on('end', finish);
    socket.on('error', reject);
    socket.on('connect', async () => {
      for (const piece of pieces) {
        socket.write(piece);
        if (pieces.length > 1) await new Promise((sent) => setTimeout(sent, 20));
      }
      if (closes) socket.end();
      finishAfter(text === '' ? SILENT_MS : QUIET_MS);
    });
  });
}

/** The number of complete responses. One without a length ends with its connection. */
function answersIn(text: string): number {
  const headEnd = text.indexOf('\r\n\r\n') + 4;
  if (headEnd < 4) return 0;
  const [head, rest] = [text.slice(0, headEnd), text.slice(headEnd)];
  // "100 Continue" precedes a response, and does not count.
  if (/^HTTP\/1\.\d 1\d\d /.test(head)) return answersIn(rest);
  const end = bodyLength(head, rest);
  return end === null || rest.length < end ? 0 : 1 + answersIn(rest.slice(end));
}

/** Null: not known yet. */
function bodyLength(head: string, rest: string): number | null {
  const length = /^Content-Length: (\d+)/im.exec(head)?.[1];
  if (length !== undefined) return Number(length);
  if (!/^Transfer-Encoding: chunked/im.test(head)) return null;
  const last = /(^|\r\n)0\r\n\r\n/.exec(rest);
  return last === null ? null : last.index + last[0].length;
}

function request(path: string, body: string, headers: readonly string[] = []): string {
  const length = `Content-Length: ${Buffer.byteLength(body)}`;
  const head = [`POST ${path} HTTP/1.1`, 'Host: 127.0.0.1', length, ...headers];
  return `${head.join('\r\n')}\r\n\r\n${body}`;
}

/**
 * Removes the fields that change between two requests: revisions and versions rise with every
 * write, and terms at any time.
 */
function steady(answer: string): string {
  return answer
    .replaceAll(/"(revision|mod_revision|version|create_revision|raft_term)":"\d+"/g, '"$1":"…"')
    .replaceAll(/Content-Length: \d+/g, 'Content-Length: …');
}

async function expectSame(pieces: readonly string[], closes = false): Promise<string> {
  const front = steady(await exchange(port, pieces, closes));
  expect(front).toBe(steady(await exchange(port + 1, pieces, closes)));
  expect(front).toMatch(/^HTTP\/1\.1 \d{3} /);
  return front;
}

const CALLS = /^edgetcd_requests_total\{kind="call"\} (\d+)$/m;
const PUT = '{"key":"Zm9v","value":"YmFy"}';
const GET = '{"key":"Zm9v"}';

describe('the fast path gives the same response as the member', () => {
  const bodies: readonly (readonly [path: string, body: string])[] = [
    ['/v3/kv/put', PUT],
    ['/v3/kv/range', GET],
    ['/v3/kv/put', '{"key":"Zm9v","value":"YmFy","prev_kv":true}'],
    ['/v3/kv/put', '{"key":"Zm9v","ignore_value":true}'],
    ['/v3/kv/put', '{"key":"bm9uZQ==","ignore_value":true}'],
    ['/v3/kv/put', '{"key":"Zm9v","lease":"77"}'],
    ['/v3/kv/put', '{"value":"YmFy"}'],
    ['/v3/kv/put', ''],
    ['/v3/kv/range', '{"key":"Zm9v","serializable":true,"keys_only":true}'],
    ['/v3/kv/range', '{"key":"Zm9v","revision":"999999"}'],
    ['/v3/kv/range', '{"key":"AA==","range_end":"AA==","count_only":true}'],
    ['/v3/kv/range', '{"key":"AA==","range_end":"AA==","limit":"1"}'],
    ['/v3/kv/range', '{"key":"AA==","range_end":"AA==","limit":"2","sort_order":"DESCEND"}'],
    ['/v3/kv/range', '{"key":"AA==","range_end":"AA==","limit":"-1"}'],
    ['/v3/kv/range', '{"key":"AA==","range_end":"AA=="}'],
    ['/v3/kv/range', '{"key":"bm9uZQ=="}'],
    ['/v3/kv/deleterange', '{"key":"bm9uZQ==","prev_kv":true}'],
    ['/v3/kv/txn', '{"success":[{"requestRange":{"key":"Zm9v"}},{"requestPut":{"key":"YQ=="}}]}'],
    [
      '/v3/kv/txn',
      '{"compare":[{"key":"Zm9v","target":"MOD","result":"LESS","mod_revision":"1"}]}',
    ],
    ['/v3/kv/txn', '{"success":[{"requestPut":{"key":"YQ=="}},{"requestPut":{"key":"YQ=="}}]}'],
    ['/v3/kv/txn', '{"success":[{"requestTxn":{"failure":[]}}]}'],
    ['/v3/kv/txn', '{"success":[{}]}'],
  ];

  test.each(bodies)('%s %s', async (path, body) => {
    await expectSame([request(path, body)]);
  });

  test.each(['/v3/kv/put', '/v3/kv/range', '/v3/kv/deleterange', '/v3/kv/txn'])(
    'to an invalid body for %s',
    async (path) => {
      const { input } = must(methodOf(path), 'a method');
      const bodiesOfPath = badBodies(descriptorOf(input)).filter(
        ({ body }) => body.length < 10_000,
      );
      for (const { body } of bodiesOfPath) await expectSame([request(path, body)]);
    },
    120_000,
  );
});

describe('the fast path', () => {
  /** The calls that have reached a member through the gateway. Those of sessions do not count. */
  async function gatewayCalls(): Promise<number> {
    // Not at the client port, where fetch would use the connections of the project's client.
    const own = cluster.endpoints.map((url) => Number(new URL(url).port) + 1);
    const pages = own.map(async (at) => (await fetch(`http://127.0.0.1:${at}/metrics`)).text());
    const counts = (await Promise.all(pages)).map((page) => CALLS.exec(page)?.[1]);
    return counts.reduce((sum, count) => sum + Number(count), 0);
  }

  /** Repeats the work until it goes by sessions alone: on a busy machine, a new one may be late. */
  async function expectFast(work: () => Promise<unknown>): Promise<void> {
    const slowCalls = async (): Promise<number> => {
      const before = await gatewayCalls();
      await work();
      return (await gatewayCalls()) - before;
    };
    await expect.poll(slowCalls, { timeout: 20_000 }).toBe(0);
  }

  test('takes tokens, deadlines and the client of the project', async () => {
    const endpoints = [`http://127.0.0.1:${port}`];
    using open = new Etcd({ endpoints, transport: 'fetch' });
    for (const name of ['root', 'guest'])
      await open.call('/v3/auth/user/add', { name, password: 'pw' });
    await open.call('/v3/auth/role/add', { name: 'root' });
    await open.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await open.call('/v3/auth/enable', {});
    const tokenOf = async (name: string) =>
      (await open.call('/v3/auth/authenticate', { name, password: 'pw' })).token;
    const [root, guest] = [await tokenOf('root'), await tokenOf('guest')];
    using etcd = new Etcd({
      endpoints,
      transport: 'fetch',
      auth: { username: 'root', password: 'pw' },
    });
    try {
      const before = await gatewayCalls();
      await exchange(port + 1, [request('/v3/kv/range', GET)]);
      expect(await gatewayCalls()).toBe(before + 1);
      for (const [status, ...headers] of [
        ['200', `Authorization: ${root}`],
        [
          '200',
          `Authorization: Bearer ${root}`,
          'Grpc-Timeout: 30S',
          'Grpc-Metadata-Hasleader: true',
        ],
        ['200', `Authorization: ${root}`, 'Idempotency-Key: one'],
        ['403', `Authorization: ${guest}`],
        ['401', 'Authorization: unknown.1'],
        ['400', 'Grpc-Timeout: 30000m'],
      ]) {
        for (const sent of [
          request('/v3/kv/put', PUT, headers),
          request('/v3/kv/range', GET, headers),
        ]) {
          await expectFast(() => exchange(port, [sent]));
          expect(await expectSame([sent])).toContain(`HTTP/1.1 ${status} `);
        }
      }
      await expectFast(async () => {
        await etcd.put('own', 'client');
        await etcd.get('own');
      });
    } finally {
      await etcd.call('/v3/auth/disable', {});
    }
  }, 120_000);

  test.each(['1', '-1S', '1n', '0S', '9999999999H'])(
    'leaves the deadline %s as it is',
    async (text) => {
      const sent = request('/v3/kv/range', '{"key":"Zm9v","serializable":true}', [
        `Grpc-Timeout: ${text}`,
      ]);
      await expectSame([sent]);
    },
  );
});

describe('a connection', () => {
  test('may split a request at any point', async () => {
    const whole = request('/v3/kv/range', GET);
    for (const at of [1, 5, 30, whole.indexOf('\r\n\r\n') + 4, whole.length - 1]) {
      await expectSame([whole.slice(0, at), whole.slice(at)]);
    }
  });

  test('may pipeline requests, which are answered in order', async () => {
    const both = [
      request('/v3/kv/put', PUT),
      request('/v3/kv/range', GET),
      request('/version', ''),
    ];
    const answers = await expectSame([both.join('')]);
    expect(answers.match(/HTTP\/1\.1 200/g)).toHaveLength(2);
    await expectSame(both);
  });

  test('may close its side after the request', async () => {
    await expectSame([request('/v3/kv/range', GET)], true);
    await expectSame([request('/v3/kv/range', GET, ['Grpc-Timeout: 5S'])], true);
  });

  test('may mix requests for the fast path with others', async () => {
    const usual = request('/v3/kv/range', GET);
    const unusual = request('/v3/kv/range', GET, ['Origin: http://localhost']);
    const answers = await expectSame([usual, unusual, usual, unusual, usual]);
    expect(answers.match(/HTTP\/1\.1 200/g)).toHaveLength(5);
    await expectSame([unusual, usual], true);
  });

  test.each(REQUEST_FORMS)('may send $what', async (form) => {
    expect(await statusesFor(port, form)).toEqual(form.statuses);
  });

  test('gets a response again after the member was killed', async () => {
    cluster.killMember('m1');
    const usual = request('/v3/kv/put', PUT);
    // The port is closed while the member restarts. Afterwards the response is the same as before.
    for (let tries = 0; ; tries++) {
      const answer = await exchange(port, [usual]).catch(() => '');
      if (answer.startsWith('HTTP/1.1 200')) break;
      expect(tries).toBeLessThan(100);
      expect(answer === '' || answer.startsWith('HTTP/1.1 503')).toBe(true);
      await new Promise((soon) => setTimeout(soon, 200));
    }
  }, 60_000);
});
