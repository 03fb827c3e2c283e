import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type ClientHttp2Session, connect } from 'node:http2';
import { request } from 'node:https';
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { watchErrors } from '../support/error_logs.ts';
import { program } from '../support/node/program.ts';
import { Certificates, hasOpenssl } from './certificates.ts';
import { eventually, freeFirstPort, Workshop } from './cluster.ts';
import { Etcdctl, hasEtcdctl } from './etcdctl.ts';

/** `npm run grpc-proxy` from its operator's perspective: certificates, pages, signals. */

const workshop = new Workshop();
const children: ChildProcess[] = [];
let endpoint: string;

beforeAll(async () => {
  const flags = ['--grpc=false'];
  const port = await freeFirstPort(1);
  const cluster = await workshop.launch({ dataDir: workshop.dataDir(), port, size: 1, flags });
  endpoint = must(cluster.endpoints[0], 'a cluster has an endpoint');
}, 60_000);
afterAll(async () => {
  await Promise.all(children.map(end));
  await workshop.clear();
}, 30_000);

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

interface Proxy {
  readonly port: number;
  readonly child: ChildProcess;
  output(): string;
}

/** Waits until the proxy reports its address. */
async function startProxy(flags: readonly string[], endpoints = endpoint): Promise<Proxy> {
  const port = await freePort();
  const listen = ['--endpoints', endpoints, '--listen', `127.0.0.1:${port}`];
  const child = spawn(process.execPath, [program, 'grpc-proxy', ...listen, ...flags]);
  children.push(child);
  let output = '';
  const collect = (chunk: Buffer): void => {
    output += chunk.toString();
  };
  child.stdout.on('data', collect);
  child.stderr.on('data', collect);
  watchErrors(child);
  await eventually('the proxy serves', 20_000, () => output.includes('gRPC at'));
  return { port, child, output: () => output };
}

/** Puts a key over a connection with these credentials. @returns the error, or null */
function put(port: number, own: ReturnType<typeof credentials.createSsl>) {
  const client = new Client(`127.0.0.1:${port}`, own);
  const same = (bytes: Buffer): Buffer => bytes;
  // PutRequest with the key "k".
  const message = Buffer.of(10, 1, 0x6b);
  const deadline = Date.now() + 10_000;
  return new Promise<ServiceError | null>((resolve) => {
    const path = '/etcdserverpb.KV/Put';
    client.makeUnaryRequest(path, same, same, message, { deadline }, (error) => resolve(error));
  }).finally(() => client.close());
}

describe.skipIf(!hasOpenssl)('TLS certificates', () => {
  let files: Certificates;
  let server: { readonly cert: string; readonly key: string };

  beforeAll(() => {
    files = new Certificates(workshop.dataDir());
    server = files.issue('server');
  });

  it('serve gRPC and HTTP to clients that trust the certificate authority', async () => {
    const flags = ['--cert-file', server.cert, '--key-file', server.key];
    const { port } = await startProxy(flags);
    const trusted = readFileSync(files.ca);
    expect(await put(port, credentials.createSsl(trusted))).toBeNull();
    expect(await put(port, credentials.createSsl())).toMatchObject({ code: 14 });
    expect(await put(port, credentials.createInsecure())).toMatchObject({ code: 14 });
    const health = await page(port, '/health', { ca: trusted });
    expect(JSON.parse(health)).toMatchObject({ health: 'true' });
    const session = connect(`https://127.0.0.1:${port}`, { ca: trusted });
    expect(await send(session, '/version')).toHaveProperty('etcdserver');
    const found = await send(session, '/v3/kv/range', { key: 'aw==', count_only: true });
    expect(found).toHaveProperty('count', '1');
    session.close();
    if (!hasEtcdctl) return;
    const etcdctl = new Etcdctl([`https://127.0.0.1:${port}`]);
    expect(await etcdctl.say('put', 'tls', '1', '--cacert', files.ca)).toBe('OK\n');
  });

  it('exclude clients without a certificate from the trusted authority', async () => {
    const own = ['--cert-file', server.cert, '--key-file', server.key];
    const { port } = await startProxy([...own, '--trusted-ca-file', files.ca]);
    const [trusted, mine] = [readFileSync(files.ca), files.issue('client')];
    const withOwn = ({ cert, key }: { cert: string; key: string }) =>
      credentials.createSsl(trusted, readFileSync(key), readFileSync(cert));
    expect(await put(port, withOwn(mine))).toBeNull();
    expect(await put(port, credentials.createSsl(trusted))).toMatchObject({ code: 14 });
    const untrusted = new Certificates(workshop.dataDir()).issue('client');
    expect(await put(port, withOwn(untrusted))).toMatchObject({ code: 14 });
    await expect(page(port, '/health', { ca: trusted })).rejects.toThrow();
    if (!hasEtcdctl) return;
    const etcdctl = new Etcdctl([`https://127.0.0.1:${port}`]);
    const known = ['--cacert', files.ca, '--cert', mine.cert, '--key', mine.key];
    expect(await etcdctl.say('get', 'none', ...known)).toBe('');
    const { code } = await etcdctl.run(['get', 'none', '--cacert', files.ca]);
    expect(code).not.toBe(0);
  });

  /** Sends a request over HTTP/2, which TLS clients prefer. */
  async function send(session: ClientHttp2Session, path: string, body?: object): Promise<unknown> {
    const sent = session.request({ ':path': path, ':method': body ? 'POST' : 'GET' });
    sent.end(body && JSON.stringify(body));
    let text = '';
    for await (const chunk of sent) text += String(chunk);
    return JSON.parse(text);
  }

  /** Gets a page over HTTP/1. */
  function page(port: number, path: string, options: { readonly ca: Buffer }): Promise<string> {
    return new Promise((resolve, reject) => {
      const sent = request({ host: '127.0.0.1', port, path, ...options }, async (response) => {
        let text = '';
        for await (const chunk of response) text += String(chunk);
        resolve(text);
      });
      sent.on('error', reject);
      sent.end();
    });
  }
});

describe('the gRPC proxy', () => {
  it('serves its HTTP routes and metrics, and stops on a signal', async () => {
    const { port, child } = await startProxy([]);
    const url = `http://127.0.0.1:${port}`;
    expect(await put(port, credentials.createInsecure())).toBeNull();
    const metrics = await (await fetch(`${url}/metrics`)).text();
    const labels = 'grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="OK"';
    expect(metrics).toContain(`edgetcd_bridge_handled_total{${labels}} 1`);
    for (const name of ['connections', 'streams', 'shared_watches']) {
      expect(metrics).toMatch(new RegExp(`^edgetcd_bridge_${name} \\d+$`, 'm'));
    }
    expect(metrics).toMatch(/^process_resident_memory_bytes \d+$/m);
    expect(metrics).toMatch(/^process_cpu_seconds_total [\d.]+$/m);
    for (const path of ['/health', '/proxy/health']) {
      const health = await fetch(url + path);
      expect(health.status).toBe(200);
      expect(await health.json()).toMatchObject({ health: 'true' });
    }
    expect(await (await fetch(`${url}/version`)).json()).toHaveProperty('etcdserver');
    expect((await fetch(`${url}/none`)).status).toBe(404);
    // The reader of the log ends first, as in a pipeline at Ctrl-C.
    child.stdout?.destroy();
    child.kill('SIGTERM');
    await once(child, 'exit');
    expect(child.exitCode).toBe(0);
  });

  it('skips unreachable endpoints, and reports if there is no other', async () => {
    const unused = `http://127.0.0.1:${await freePort()}`;
    const { port } = await startProxy([], `${unused},${endpoint}`);
    expect(await put(port, credentials.createInsecure())).toBeNull();
    const lost = await startProxy([], unused);
    const refused = await put(lost.port, credentials.createInsecure());
    // By this message etcd's clients know that they can retry a write.
    expect(refused).toMatchObject({ code: 14, details: 'there is no connection available' });
    const health = await fetch(`http://127.0.0.1:${lost.port}/health`);
    expect(health.status).toBe(503);
    expect(await health.json()).toMatchObject({ health: 'false' });
  });

  it('rejects an invalid command line', async () => {
    const flags = ['--endpoints', 'ftp://nowhere'];
    const { status, stderr } = spawnSync(process.execPath, [program, 'grpc-proxy', ...flags], {
      encoding: 'utf8',
    });
    expect(status).toBe(2);
    expect(stderr).toContain('--endpoints must be URLs like');
  });
});

describe.skipIf(!hasEtcdctl)('the member list', () => {
  it('leads a client that follows it back to the proxy', async () => {
    const url = `http://127.0.0.1:${(await startProxy([])).port}`;
    const etcdctl = new Etcdctl([url]);
    expect(await etcdctl.say('member', 'list')).toContain(url);
    expect(await etcdctl.say('endpoint', 'status', '--cluster')).toContain(url);
  });

  it('has the URL of --advertise-client-url', async () => {
    const { port } = await startProxy(['--advertise-client-url', 'localhost:23790']);
    const etcdctl = new Etcdctl([`http://127.0.0.1:${port}`]);
    expect(await etcdctl.say('member', 'list')).toContain('http://localhost:23790');
  });
});
