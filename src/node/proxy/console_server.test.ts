import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { FakeMember } from '../../../test/support/node/fake_member.ts';
import { ConsoleFiles } from '../console/console_files.ts';
import { ConsoleServer } from './console_server.ts';

const directory = mkdtempSync(join(tmpdir(), 'edgetcd-console-'));
const files = new ConsoleFiles({ directory, build: null });
let member: FakeMember;
let server: ConsoleServer;

beforeAll(async () => {
  mkdirSync(join(directory, 'console'));
  writeFileSync(join(directory, '_headers'), '');
  writeFileSync(join(directory, 'console', 'index.html'), 'page');
  member = await FakeMember.start();
});

const open = (endpoints: readonly string[], isReadonly = false): Promise<ConsoleServer> =>
  ConsoleServer.open({
    ...{ port: 0, endpoints, isReadonly, files },
    token: async () => 'secret.1',
    console: { warning: () => undefined },
  });

beforeEach(async () => {
  member.seen.length = 0;
  server = await open([`${member.url}/clusters/a`]);
});
afterEach(() => server.close());
afterAll(async () => {
  rmSync(directory, { recursive: true });
  await member.stop();
});

/** The URL of a path that the page requests. */
const at = (path: string): URL => new URL(`..${path}`, server.url);

/** Sends headers that `fetch` does not allow. @returns the status */
function statusOf(url: URL, headers: Readonly<Record<string, string>>): Promise<number> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { method: 'POST', headers }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    sent.on('error', reject).end('{}');
  });
}

describe('the server of the console', () => {
  it('serves the page, and forwards its requests with the token of the user', async () => {
    expect(await (await fetch(server.url)).text()).toBe('page');
    const headers = { origin: at('/').origin, referer: server.url, cookie: 'a=b' };
    const response = await fetch(at('/v3/kv/range?utf8=true'), {
      ...{ method: 'POST', body: '{"key":"YQ=="}', headers },
    });
    expect(await response.text()).toBe('fine');
    expect(member.seen).toMatchObject([
      { url: '/clusters/a/v3/kv/range?utf8=true', body: '{"key":"YQ=="}' },
    ]);
    const [seen] = member.seen;
    expect(seen?.headers.authorization).toBe('secret.1');
    for (const name of Object.keys(headers)) expect(seen?.headers).not.toHaveProperty(name);
  });

  it('keeps a token of the page, and forwards the metrics of the cluster', async () => {
    await fetch(at('/metrics'), { headers: { authorization: 'own.2' } });
    expect(member.seen).toMatchObject([
      { url: '/clusters/a/metrics', headers: { authorization: 'own.2' } },
    ]);
  });

  it('forwards a WebSocket with the token', async () => {
    const upgraded = new Promise<string | undefined>((resolve) => {
      member.upgraded = (socket, { url, headers }) => {
        socket.destroy();
        resolve(`${url} ${headers.authorization}`);
      };
    });
    const socket = new WebSocket(String(at('/v3/session')).replace('http', 'ws'));
    socket.addEventListener('error', () => undefined);
    expect(await upgraded).toBe('/clusters/a/v3/session secret.1');
  });

  it('refuses everybody who does not know the secret', async () => {
    const { origin } = at('/');
    for (const path of ['/', '/console/', '/v3/kv/range', '/wrong/v3/kv/range']) {
      expect((await fetch(origin + path)).status).toBe(403);
    }
    expect(member.seen).toEqual([]);
  });

  it.each([
    ['another site', { origin: 'https://evil.example' }],
    ['another server on this machine', { origin: 'http://127.0.0.1:1' }],
    ['a rebound host name', { host: 'evil.example' }],
    ['a frame without an origin', { origin: 'null' }],
  ])('refuses a page of %s, even with the secret', async (_, headers) => {
    expect(await statusOf(at('/v3/kv/put'), headers)).toBe(403);
    expect(member.seen).toEqual([]);
  });

  it('writes nothing for a profile that may only read', async () => {
    server.close();
    server = await open([member.url], true);
    const send = async (path: string) =>
      (await fetch(at(path), { method: 'POST', body: '{}' })).status;
    expect([await send('/v3/kv/put'), await send('/v3/kv/range')]).toEqual([501, 200]);
    expect(member.seen.map(({ url }) => url)).toEqual(['/v3/kv/range']);
  });
});
