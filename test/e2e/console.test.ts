import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import {
  eventually,
  freeFirstPort,
  type RunningCluster,
  StartedCommand,
  Workshop,
} from './cluster.ts';
import { freePorts, RealEtcd, skipNote, withoutEtcd } from './real_etcd.ts';

/** The console in real processes: at each client port, and by `edgetcd console`. */

const workshop = new Workshop();
let cluster: RunningCluster;
let port = 0;

beforeAll(async () => {
  port = await freeFirstPort();
  cluster = await workshop.launch({ dataDir: workshop.dataDir(), port });
}, 60_000);

afterAll(() => workshop.clear());

const PUT = { method: 'POST', body: '{"key":"YQ==","value":"YQ=="}' };

describe('npm start', () => {
  it('prints the URL of the console, which is served with its scripts', async () => {
    // The line follows the one that says that the cluster is ready.
    await eventually('the URL', 10_000, () => /console: \S+\n/.test(cluster.output));
    const url = /console: (\S+)/.exec(cluster.output)?.[1] ?? '';
    const page = await fetch(url);
    expect([page.status, page.headers.get('content-type')]).toEqual([
      200,
      'text/html; charset=utf-8',
    ]);
    const script = /src="(.+?)"/.exec(await page.text())?.[1] ?? '';
    expect((await fetch(new URL(script, url))).headers.get('content-type')).toMatch(/javascript/);
  });

  it('serves the page from each endpoint, also while the member is down', async () => {
    cluster.killMember('m1');
    for (const each of [port, port + 20_000, port + 30_000]) {
      expect((await fetch(`http://127.0.0.1:${each}/console/`)).status).toBe(200);
    }
  });

  it('lets the page write, and no page of another site', async () => {
    const send = (origin: string) =>
      fetch(`http://127.0.0.1:${port + 20_000}/v3/kv/put`, { ...PUT, headers: { origin } });
    expect((await send(`http://127.0.0.1:${port + 20_000}`)).status).toBe(200);
    expect((await send('https://evil.example')).status).toBe(403);
  });
});

/** Starts `edgetcd console` for a cluster, and returns the URL of its page. */
async function openConsole(endpoint: string): Promise<string> {
  const environment = { XDG_CONFIG_HOME: workshop.dataDir() };
  const started = new StartedCommand(['console', '--endpoints', endpoint], environment, 'edgetcd');
  consoles.push(started);
  await started.waitFor(/console\/\n/, 20_000);
  return must(/http:\S+/.exec(started.output), 'a URL')[0];
}

const consoles: StartedCommand[] = [];

describe('edgetcd console', () => {
  afterAll(() => Promise.all(consoles.map((each) => each.stop('SIGINT'))));

  it('serves the page, a call and a WebSocket of a cluster', async () => {
    const url = await openConsole(`http://127.0.0.1:${port + 20_000}`);
    expect(await (await fetch(url)).text()).toContain('<title>edgetcd</title>');
    expect((await fetch(new URL('../v3/kv/put', url), PUT)).status).toBe(200);
    const socket = new WebSocket(new URL('../v3/watch', url).href.replace('http', 'ws'));
    const message = new Promise<string>((resolve, reject) => {
      socket.addEventListener('message', ({ data }) => resolve(String(data)));
      socket.addEventListener('error', () => reject(new Error('the socket has failed')));
    });
    socket.addEventListener('open', () => {
      socket.send('{"create_request":{"key":"YQ==","start_revision":"1"}}');
    });
    expect(await message).toContain('"created":true');
    socket.close();
  });

  it.skipIf(withoutEtcd !== null)(`serves the page for an etcd${skipNote}`, async () => {
    const [client = 0, peer = 0] = await freePorts(2, 28_300);
    const urls = ['--initial-cluster', `m1=http://127.0.0.1:${peer}`];
    const etcd = new RealEtcd(workshop, 'm1', [client, peer], urls);
    await etcd.ready();
    const url = await openConsole(etcd.clientUrl);
    expect((await fetch(url)).status).toBe(200);
    const response = await fetch(new URL('../v3/kv/put', url), PUT);
    expect([response.status, await response.text()]).toEqual([
      200,
      expect.stringMatching(/revision/),
    ]);
  });
});
