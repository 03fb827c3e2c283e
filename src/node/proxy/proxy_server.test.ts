import { once } from 'node:events';
import { get, type IncomingMessage, request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, test } from 'vitest';
import { FakeMember } from '../../../test/support/node/fake_member.ts';
import { REQUEST_FORMS, statusesFor } from '../../../test/support/node/request_forms.ts';
import { POLL } from '../../../test/support/polls.ts';
import type { ProxyOptions } from '../../cli/local/proxy_options.ts';
import { NOTHING_DONE } from '../../shared/api/stream_call.ts';
import { limits } from '../../shared/config.ts';
import { freePort } from '../supervisor/ports.ts';
import { startProxy } from './proxy_server.ts';

const open: { stop(): Promise<void> }[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((each) => each.stop()));
});

/** @param isHealthy the proxy tries unhealthy members last */
async function member(isHealthy = true): Promise<FakeMember> {
  const started = await FakeMember.start(isHealthy);
  open.push(started);
  return started;
}

async function proxyFor(
  members: readonly { readonly url: string }[],
  options: Partial<ProxyOptions> = {},
): Promise<string> {
  const port = await freePort();
  const all: ProxyOptions = {
    tls: null,
    isReadonly: false,
    listen: [{ host: '127.0.0.1', port }],
    start: { kind: 'clients', urls: members.map(({ url }) => url) },
    dnsServers: null,
    failureWaitMs: 4_000,
    refreshIntervalMs: 30_000,
    timeouts: { dialMs: 1_000, writeMs: 5_000, readMs: 0 },
    notes: [],
    ...options,
  };
  const stop = await startProxy(all, { line: () => {}, warning: () => {} });
  open.push({ stop });
  return `http://127.0.0.1:${port}`;
}

/** Two members, which the proxy tries in this order. */
async function pair() {
  const [first, second] = [await member(), await member(false)];
  return { first, second, proxy: await proxyFor([second, first]) };
}

async function answered(response: Response) {
  return { status: response.status, body: await response.text() };
}

const form = { method: 'PUT', body: new URLSearchParams({ value: 'x' }) };

test('accepts the requests of load balancers, proxies and scripts', async () => {
  const proxy = new URL(await proxyFor([await member()]));
  for (const form of REQUEST_FORMS) {
    expect([form.what, ...(await statusesFor(Number(proxy.port), form))]).toEqual([
      form.what,
      ...form.statuses,
    ]);
  }
});

describe('a request', () => {
  test('goes to the path of the endpoint', async () => {
    const only = await member();
    const proxy = await proxyFor([{ url: `${only.url}/clusters/room-42` }]);
    expect((await fetch(`${proxy}/v3/kv/range?utf8=true`, { method: 'POST' })).status).toBe(200);
    expect(only.seen.at(-1)?.url).toBe('/clusters/room-42/v3/kv/range?utf8=true');
  });

  test('reaches a member with its headers and body, and the response returns', async () => {
    const only = await member();
    only.answer = (response) => {
      response.writeHead(201, { 'X-Etcd-Index': '7', 'Keep-Alive': 'timeout=1' }).end('made');
    };
    const proxy = await proxyFor([only]);
    const headers = { 'x-forwarded-for': '9.9.9.9', authorization: 'Basic x' };
    const response = await fetch(`${proxy}/v2/keys/a%2Fb?c=d`, { ...form, headers });
    expect([response.status, response.headers.get('x-etcd-index')]).toEqual([201, '7']);
    expect(await response.text()).toBe('made');
    expect(only.seen).toMatchObject([
      {
        method: 'PUT',
        url: '/v2/keys/a%2Fb?c=d',
        body: 'value=x',
        headers: {
          host: new URL(only.url).host,
          authorization: 'Basic x',
          'x-forwarded-for': '9.9.9.9, 127.0.0.1',
          'x-forwarded-host': new URL(proxy).host,
          'content-length': '7',
        },
      },
    ]);
  });

  test('reaches the third member if the first is silent and the second is down', async () => {
    const first = await member();
    const others = [await member(false), await member(false)];
    const proxy = await proxyFor([first, ...others]);
    const order = await (await fetch(`${proxy}/v2/config/local/proxy`)).json();
    const [, second] = (order as { endpoints: string[] }).endpoints;
    await others.find(({ url }) => url === second)?.stop();
    first.isMute = true;
    const read = { method: 'POST', body: '{"key":"YQ=="}', signal: AbortSignal.timeout(20_000) };
    expect(await (await fetch(`${proxy}/v3/kv/range`, read)).text()).toBe('fine');
  });

  test('goes to the next member if one is unreachable, also if it is a write', async () => {
    const { first, second, proxy } = await pair();
    await first.stop();
    expect(await answered(await fetch(`${proxy}/v2/keys/a`, form))).toMatchObject({ status: 200 });
    expect(second.seen.map(({ body }) => body)).toEqual(['value=x']);
    await first.listen();
  });

  test('is not sent again if it may have had an effect', async () => {
    const { first, second, proxy } = await pair();
    first.answer = (response) => response.destroy();
    expect(await answered(await fetch(`${proxy}/v2/keys/a`, form))).toEqual({
      status: 502,
      body: '{"message":"httpproxy: unable to get response from 1 endpoint(s)"}',
    });
    expect(first.seen).toHaveLength(1);
    expect(second.seen).toEqual([]);
    const lost = await pair();
    lost.first.answer = first.answer;
    const response = await fetch(`${lost.proxy}/v3/kv/put`, { method: 'POST', body: '{}' });
    expect(response.headers.get(NOTHING_DONE[0])).toBeNull();
    expect(await response.json()).toMatchObject({
      code: 14,
      message: 'etcdserver: request timed out, possibly due to connection lost',
    });
  });

  test.each([
    ['GET', '/v2/keys/a'],
    ['POST', '/v3/kv/range'],
  ])('goes to the next member if it is read-only: %s %s', async (method, path) => {
    const { first, second, proxy } = await pair();
    first.answer = (response) => response.destroy();
    expect(await answered(await fetch(proxy + path, { method }))).toMatchObject({ status: 200 });
    expect([first.seen.length, second.seen.length]).toEqual([1, 1]);
  });

  test('goes to the next member if the first reports that it did nothing', async () => {
    const { first, second, proxy } = await pair();
    const put = () => fetch(`${proxy}/v3/kv/put`, { method: 'POST', body: '{}' });
    const refuse = (body: string) => (response: import('node:http').ServerResponse) => {
      response.writeHead(503, [...NOTHING_DONE]).end(body);
    };
    first.answer = refuse('no leader');
    expect(await answered(await put())).toEqual({ status: 200, body: 'fine' });
    second.answer = refuse('unavailable too');
    expect(await answered(await put())).toEqual({ status: 503, body: 'unavailable too' });
  });

  test('goes to the next member if the first stops responding', async () => {
    const { first, second, proxy } = await pair();
    first.isMute = true;
    expect(await answered(await fetch(`${proxy}/v2/keys/a`))).toMatchObject({ status: 200 });
    expect(second.seen).toHaveLength(1);
  });

  test("gets the error of etcd's proxy if there is no member", async () => {
    const gone = await member();
    const proxy = await proxyFor([gone]);
    await gone.stop();
    expect((await fetch(`${proxy}/v2/keys/a`)).status).toBe(502);
    expect(await answered(await fetch(`${proxy}/v2/keys/a`))).toEqual({
      status: 503,
      body: '{"message":"httpproxy: zero endpoints currently available"}',
    });
    const v3 = await fetch(`${proxy}/v3/kv/put`, { method: 'POST', body: '{}' });
    expect([v3.status, v3.headers.get(NOTHING_DONE[0])]).toEqual([503, NOTHING_DONE[1]]);
    expect(await v3.json()).toMatchObject({
      code: 14,
      message: 'httpproxy: zero endpoints currently available',
    });
    await gone.listen();
    await expect
      .poll(async () => (await fetch(`${proxy}/x`)).status, { timeout: 10_000 })
      .toBe(200);
  });

  test('is rejected if its body is too large', async () => {
    const only = await member();
    const proxy = new URL(await proxyFor([only]));
    const headers = { 'content-length': String(limits.bodyBytesMax + 1) };
    const sent = request({ host: proxy.hostname, port: proxy.port, method: 'PUT', headers });
    sent.on('error', () => {});
    sent.flushHeaders();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    expect(response.statusCode).toBe(413);
    expect(await text(response)).toContain('http: request body too large');
    expect(only.seen).toEqual([]);
    sent.destroy();
  });

  test('that is too large gets its error even if the client reads only after sending', async () => {
    const port = Number(new URL(await proxyFor([await member()])).port);
    const socket = connect({ host: '127.0.0.1', port }).on('error', () => {});
    const body = 'x'.repeat(3 * limits.bodyBytesMax);
    const head = `PUT /v3/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n`;
    expect(await new Promise((sent) => socket.write(head + body, sent))).toBeFalsy();
    expect(await text(socket)).toContain('HTTP/1.1 413 ');
  });
});

describe('a streamed response', () => {
  async function opened(proxy: string): Promise<IncomingMessage> {
    const [response] = (await once(get(`${proxy}/v2/keys/a?wait=true`), 'response')) as [
      IncomingMessage,
    ];
    return response;
  }

  test('begins at once, passes on each part as it arrives, and ends with its client', async () => {
    const only = await member();
    let write: (chunk: string) => void = () => {};
    let isLeft = false;
    only.answer = (response) => {
      response.flushHeaders();
      write = (chunk) => response.write(chunk);
      response.on('close', () => {
        isLeft = true;
      });
    };
    const response = await opened(await proxyFor([only]));
    for (const chunk of ['one', 'two']) {
      const data = once(response, 'data');
      write(chunk);
      expect(String(await data)).toBe(chunk);
    }
    response.destroy();
    await expect.poll(() => isLeft, POLL).toBe(true);
  });

  test('breaks off with the member, so that it never seems complete', async () => {
    const only = await member();
    only.answer = (response) => {
      response.write('half');
      setTimeout(() => response.destroy(), 50);
    };
    await expect(text(await opened(await proxyFor([only])))).rejects.toThrow('aborted');
  });

  test('survives silence unless a read timeout is set', async () => {
    const only = await member();
    only.answer = (response) => response.flushHeaders();
    const timeouts = { dialMs: 1_000, writeMs: 2_000, readMs: 300 };
    const bounded = await opened(await proxyFor([only], { timeouts }));
    const patient = await opened(await proxyFor([only], { timeouts: { ...timeouts, readMs: 0 } }));
    patient.on('error', () => {});
    await expect(text(bounded)).rejects.toThrow('aborted');
    // Longer than either timeout.
    await sleep(2_500);
    expect(patient.destroyed).toBe(false);
    patient.destroy();
  });
});

describe('a WebSocket', () => {
  const headers = { connection: 'Upgrade', upgrade: 'websocket' };

  function upgrade(proxy: string, path: string) {
    const { hostname: host, port } = new URL(proxy);
    const upgrade = request({ host, port, path, headers }).end();
    return Promise.race([
      once(upgrade, 'upgrade') as Promise<[IncomingMessage, Socket]>,
      once(upgrade, 'response') as Promise<[IncomingMessage]>,
    ]);
  }

  /** Echoes what it receives. */
  const echo: FakeMember['upgraded'] = (socket, { headers: { upgrade: to } }) => {
    socket.on('error', () => {});
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${to}\r\n`);
    socket.write('X-Accept: y\r\n\r\n');
    socket.pipe(socket);
  };

  test('is connected to a reachable member until either side ends it', async () => {
    const { first, second, proxy } = await pair();
    await first.stop();
    second.upgraded = echo;
    const [response, socket] = await upgrade(proxy, '/v3/session');
    expect(response.statusCode).toBe(101);
    expect(response.headers).toMatchObject({ upgrade: 'websocket', 'x-accept': 'y' });
    for (const message of ['hello', 'again']) {
      const data = once(socket as Socket, 'data');
      socket?.write(message);
      expect(String(await data)).toBe(message);
    }
    const closed = once(socket as Socket, 'close');
    socket?.end();
    await closed;
    await first.listen();
  });

  test("gets the member's response if the member rejects it", async () => {
    const only = await member();
    only.upgraded = (socket) => socket.end('HTTP/1.1 401 Unauthorized\r\nX-Why: token\r\n\r\nno');
    const [response] = await upgrade(await proxyFor([only]), '/v3/session');
    expect([response.statusCode, response.headers['x-why']]).toEqual([401, 'token']);
    expect(await text(response)).toBe('no');
  });

  test('may follow a request whose response is still to come', async () => {
    const only = await member();
    only.upgraded = echo;
    const get = 'GET /v3/watch HTTP/1.1\r\nHost: a\r\n';
    const text = `${get}\r\n${get}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n`;
    const form = { what: '', text, statuses: [200, 101], closes: false };
    const { port } = new URL(await proxyFor([only]));
    expect(await statusesFor(Number(port), form)).toEqual(form.statuses);
  });

  test('can only watch through a read-only proxy', async () => {
    const only = await member();
    only.upgraded = echo;
    const proxy = await proxyFor([only], { isReadonly: true });
    expect((await upgrade(proxy, '/v3/kv/put'))[0].statusCode).toBe(501);
    expect((await upgrade(proxy, '/v3/session'))[0].statusCode).toBe(501);
    const [response, socket] = await upgrade(proxy, '/v3/watch');
    expect(response.statusCode).toBe(101);
    socket?.destroy();
  });
});

describe('a read-only proxy', () => {
  test.each([
    ['GET', '/v2/keys/a', 200],
    ['POST', '/v3/kv/range', 200],
    ['POST', '/v3/watch', 200],
    ['POST', '/v3/kv/rangestream', 200],
    ['POST', '/v3/election/observe', 200],
    ['POST', '/v3/maintenance/snapshot', 501],
    ['POST', '/v3beta/kv/range', 200],
    ['POST', '/v3beta/kv/put', 501],
    ['POST', '/v3/lease/keepalive', 501],
    ['HEAD', '/v2/keys/a', 501],
    ['PUT', '/v2/keys/a', 501],
    ['DELETE', '/v2/keys/a', 501],
    ['POST', '/v2/keys/a', 501],
    ['POST', '/v3/kv/put', 501],
    ['POST', '/v3/kv/txn', 501],
    ['POST', '/v3/kv/range/../put', 501],
  ])('responds to %s %s with %i', async (method, path, status) => {
    const only = await member();
    const { hostname: host, port } = new URL(await proxyFor([only], { isReadonly: true }));
    // fetch would normalize the path.
    const sent = request({ host, port, method, path }).end();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    response.resume();
    expect(response.statusCode).toBe(status);
    expect(only.seen).toHaveLength(status === 200 ? 1 : 0);
  });
});

describe('the proxy itself', () => {
  test('lists the available members', async () => {
    const [a, b] = [await member(), await member()];
    const proxy = await proxyFor([a, b], { refreshIntervalMs: 200 });
    const shown = async () => {
      const answer = (await (await fetch(`${proxy}/v2/config/local/proxy`)).text()).trim();
      return (JSON.parse(answer) as { endpoints: string[] }).endpoints.sort();
    };
    expect(await shown()).toEqual([a.url, b.url].sort());
    await b.stop();
    await expect.poll(shown, { timeout: 5_000 }).toEqual([a.url]);
    const refused = await fetch(`${proxy}/v2/config/local/proxy`, { method: 'POST' });
    expect([refused.status, refused.headers.get('allow')]).toEqual([405, 'GET']);
    await b.listen();
  });

  test('has the metrics of etcd’s proxy', async () => {
    const only = await member();
    const proxy = await proxyFor([only]);
    await fetch(`${proxy}/v2/keys/x`);
    await fetch(`${proxy}/v2/keys/x`, { method: 'PATCH' });
    const metrics = await (await fetch(`${proxy}/metrics`)).text();
    expect(metrics).toContain('etcd_proxy_requests_total{method="GET"} 1\n');
    expect(metrics).toContain('etcd_proxy_handled_total{code="200",method="other"} 1\n');
    expect(metrics).toContain('etcd_proxy_handling_duration_seconds_count{method="GET"} 1\n');
  });
});
