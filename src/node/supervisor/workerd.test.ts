import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Certificates, hasOpenssl } from '../../../test/e2e/certificates.ts';
import { POLL } from '../../../test/support/polls.ts';
import { freePort } from './ports.ts';
import { findProcess } from './process.ts';
import { startWorkerd, type WorkerdProcess, type WorkerdSpec } from './workerd.ts';

/** A counter in a Durable Object, to check that its database survives and that its lines arrive. */
const counterScript = `
import { DurableObject } from 'cloudflare:workers';
export class EtcdMember extends DurableObject {
  add() {
    this.ctx.storage.sql.exec('CREATE TABLE IF NOT EXISTS hit (id INTEGER PRIMARY KEY)');
    this.ctx.storage.sql.exec('INSERT INTO hit DEFAULT VALUES');
    return this.ctx.storage.sql.exec('SELECT count(*) AS n FROM hit').one().n;
  }
}
export default {
  async fetch(request, env) {
    console.log('hit by ' + env.ETCD_NAME);
    const n = await env.MEMBER.get(env.MEMBER.idFromName('x')).add();
    return new Response(env.ETCD_NAME + ' ' + n);
  },
};`;

describe('startWorkerd', () => {
  let directory = '';
  const running: WorkerdProcess[] = [];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'edgetcd-workerd-'));
  });
  afterEach(async () => {
    await Promise.all(running.splice(0).map((member) => member.stop()));
    rmSync(directory, { recursive: true, force: true });
  });

  async function start(name: string, port: number, script = counterScript) {
    const lines: string[] = [];
    const spec: WorkerdSpec = {
      script,
      bindings: { ETCD_NAME: name },
      persistPath: join(directory, name),
      listeners: [{ host: '127.0.0.1', port }],
      onLine: (_stream, line) => void lines.push(line),
    };
    const member = await startWorkerd(spec);
    running.push(member);
    const get = async () => (await fetch(`http://127.0.0.1:${port}/`)).text();
    return { member, get, lines };
  }

  test('starts members concurrently with separate processes, ports and bindings', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    const [a, b] = await Promise.all([start('a', portA), start('b', portB)]);
    expect(a.member.pid).not.toBe(b.member.pid);
    expect(await a.get()).toBe('a 1');
    expect(await b.get()).toBe('b 1');
    expect(a.lines).toContain('hit by a');
    process.kill(a.member.pid, 'SIGKILL');
    expect(await a.member.exited).toEqual({ signal: 'SIGKILL' });
    expect(await b.get()).toBe('b 2');
  });

  test('data survives kill -9, and the port is the same', async () => {
    const port = await freePort();
    const first = await start('a', port);
    await first.get();
    process.kill(first.member.pid, 'SIGKILL');
    await first.member.exited;
    await first.member.stop();
    const second = await start('a', port);
    expect(await second.get()).toBe('a 2');
  });

  test.skipIf(!hasOpenssl)('trusts the authorities in NODE_EXTRA_CA_CERTS', async () => {
    const authority = new Certificates(directory);
    const { cert, key } = authority.issue('peer');
    const files = { cert: readFileSync(cert), key: readFileSync(key) };
    const peer = createServer(files, (_, response) => response.end('trusted'));
    await once(peer.listen(0, '127.0.0.1'), 'listening');
    const url = `https://127.0.0.1:${(peer.address() as AddressInfo).port}`;
    vi.stubEnv('NODE_EXTRA_CA_CERTS', authority.ca);
    try {
      const script = `export class EtcdMember {} export default { fetch: () => fetch('${url}') };`;
      const { get } = await start('a', await freePort(), script);
      expect(await get()).toBe('trusted');
    } finally {
      vi.unstubAllEnvs();
      peer.close();
    }
  });

  test('stop ends the process', async () => {
    const { member } = await start('a', await freePort());
    await member.stop();
    expect(findProcess(member.pid)).toBeNull();
  });

  test('a start that cannot write its files leaves no resolver', async () => {
    writeFileSync(join(directory, 'file'), '');
    const servers = () =>
      process.getActiveResourcesInfo().filter((type) => type === 'TCPServerWrap').length;
    const before = servers();
    const spec: WorkerdSpec = {
      script: counterScript,
      bindings: {},
      persistPath: join(directory, 'file', 'a'),
      listeners: [],
      lookup: async () => [],
      onLine: () => {},
    };
    await expect(startWorkerd(spec)).rejects.toThrow('ENOTDIR');
    await vi.waitFor(() => expect(servers()).toBe(before), POLL);
  });

  test('a Worker that does not compile is an error, and leaves no signal handlers', async () => {
    const handlers = process.listenerCount('SIGINT');
    await expect(start('a', await freePort(), 'export default {')).rejects.toThrow();
    await start('b', await freePort());
    expect(process.listenerCount('SIGINT')).toBe(handlers);
  });
});
