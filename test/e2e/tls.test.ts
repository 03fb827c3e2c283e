import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Agent, fetch, type RequestInit } from 'undici';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import WebSocket from 'ws';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { CERTIFICATE_HEADER } from '../../src/shared/api/auth/certificate_token.ts';
import { PORT_HEADER } from '../../src/shared/api/member_port.ts';
import { tokenOfName } from '../support/api/certificate_token.ts';
import { Certificates, hasOpenssl, type Issued } from './certificates.ts';
import { eventually, StartedCommand, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { Etcdctl, hasEtcdctl } from './etcdctl.ts';
import { freePorts } from './real_etcd.ts';

/** Three members with the command line of kubeadm's etcd pod. The tests build on each other. */

const MEMBERS = [0, 1, 2];
const workshop = new Workshop();
const directory = workshop.dataDir();
/** The authorities that the members trust. */
const bundle = join(directory, 'ca.crt');
const processes: StartedCommand[] = [];
let ports: number[] = [];
let files: Certificates;
let ann: Issued;

const clientUrl = (member: number): string => `https://127.0.0.1:${ports[3 * member]}`;
const peerUrl = (member: number): string => `https://127.0.0.1:${ports[3 * member + 1]}`;
const metricsUrl = (member: number): string => `http://127.0.0.1:${ports[3 * member + 2]}`;
const pathOf = (member: number, file: string): string => join(directory, `m${member}-${file}`);

/** Gives a member new certificates, by writing over its files one after the other. */
function install(member: number): void {
  for (const use of ['server', 'peer']) {
    const { cert, key } = files.issue(`m${member}`);
    copyFileSync(cert, pathOf(member, `${use}.crt`));
    copyFileSync(key, pathOf(member, `${use}.key`));
  }
}

function start(member: number): Promise<void> {
  const flags = [
    `--advertise-client-urls=${clientUrl(member)}`,
    `--cert-file=${pathOf(member, 'server.crt')}`,
    '--client-cert-auth=true',
    `--data-dir=${pathOf(member, 'data')}`,
    '--feature-gates=InitialCorruptCheck=true',
    `--initial-advertise-peer-urls=${peerUrl(member)}`,
    `--initial-cluster=${MEMBERS.map((each) => `m${each}=${peerUrl(each)}`)}`,
    `--key-file=${pathOf(member, 'server.key')}`,
    `--listen-client-urls=${clientUrl(member)}`,
    `--listen-metrics-urls=${metricsUrl(member)}`,
    `--listen-peer-urls=${peerUrl(member)}`,
    `--name=m${member}`,
    `--peer-cert-file=${pathOf(member, 'peer.crt')}`,
    '--peer-client-cert-auth=true',
    `--peer-key-file=${pathOf(member, 'peer.key')}`,
    `--peer-trusted-ca-file=${bundle}`,
    '--snapshot-count=10000',
    `--trusted-ca-file=${bundle}`,
    '--watch-progress-notify-interval=5s',
  ];
  processes[member] = workshop.member(flags);
  return processes[member].waitFor(/is ready/, 90_000);
}

function tlsOf(client?: Issued) {
  return { ...files.clientOptions(client), ca: readFileSync(bundle) };
}

/** Sends a request on a new connection. @returns its status and body, or "refused" */
async function ask(url: string, client?: Issued, init: RequestInit = {}): Promise<string> {
  const dispatcher = new Agent({ connect: tlsOf(client), allowH2: false });
  try {
    const response = await fetch(url, { ...init, dispatcher });
    return `${response.status} ${await response.text()}`;
  } catch {
    return 'refused';
  } finally {
    await dispatcher.destroy();
  }
}

const bodyOf = (key: string): string => JSON.stringify({ key: btoa(key), value: btoa('1') });
const put = (url: string, key: string, client?: Issued, headers = {}): Promise<string> =>
  ask(`${url}/v3/kv/put`, client, { method: 'POST', body: bodyOf(key), headers });
const flagsOf = ({ cert, key }: Issued): string[] => [
  '--cacert',
  bundle,
  '--cert',
  cert,
  '--key',
  key,
];
const etcdctl = (client: Issued, ...args: string[]) =>
  new Etcdctl(MEMBERS.map(clientUrl)).run([...flagsOf(client), ...args]);

afterAll(() => workshop.clear());

describe.skipIf(!hasOpenssl || !hasEtcdctl)('members that require certificates', () => {
  beforeAll(async () => {
    ports = await freePorts(11, 27_200);
    files = new Certificates(join(directory, 'first'));
    ann = files.issue('ann', { hosts: '' });
    copyFileSync(files.ca, bundle);
    for (const member of MEMBERS) install(member);
    await Promise.all(MEMBERS.map(start));
  }, 120_000);

  it('serve etcdctl and edgetcd, which names a forgotten flag', async () => {
    expect(await etcdctl(ann, 'put', 'a', '1')).toMatchObject({ code: 0, output: 'OK\n' });
    const get = (...flags: string[]) => runEdgetcd(clientUrl(1), ['get', 'a', ...flags]);
    expect(await get(...flagsOf(ann))).toMatchObject({ code: 0, output: 'a\n1\n' });
    expect((await get()).errors).toContain('name that authority by --cacert');
    expect((await get('--cacert', bundle)).errors).toContain('name it by --cert and --key');
  });

  it('refuse a missing, expired or foreign certificate at both ports', async () => {
    const foreign = new Certificates(join(directory, 'foreign')).issue('m1');
    const wrong = [undefined, files.issue('old', { isExpired: true }), foreign];
    for (const url of [`${clientUrl(0)}/version`, `${peerUrl(0)}/version`]) {
      expect(await ask(url, ann)).toMatch(/^200/);
      expect(await ask(url.replace('https', 'http'))).toBe('refused');
      for (const client of wrong) expect(await ask(url, client)).toBe('refused');
    }
    const far = files.issue('far', { hosts: 'IP:192.0.2.1' });
    expect(await ask(`${peerUrl(0)}/version`, far)).toBe('refused');
    await processes[0]?.waitFor(/rejected a TLS connection.*CERT_HAS_EXPIRED/, 30_000);
  });

  it('serve each port its own routes only', async () => {
    for (const path of ['livez', 'readyz', 'health', 'metrics']) {
      expect(await ask(`${metricsUrl(0)}/${path}`)).toMatch(/^200/);
    }
    for (const url of [metricsUrl(0), peerUrl(0)]) {
      expect(await put(url, 'a', ann, { [PORT_HEADER]: '' })).toMatch(/^404/);
      expect(await ask(`${url}/v2/keys/`, ann)).toMatch(/^404/);
    }
    const asPeer = { method: 'POST', headers: { [PORT_HEADER]: 'peers' } };
    expect(await ask(`${metricsUrl(0)}/raft`, ann, asPeer)).toMatch(/^404/);
    expect(await ask(`${clientUrl(0)}/raft`, ann, asPeer)).toMatch(/^401/);
  });

  it('are reached through both proxies', async () => {
    const [proxy, bridge] = [`https://127.0.0.1:${ports[9]}`, `127.0.0.1:${ports[10]}`];
    const { cert, key } = files.issue('proxy');
    const served = ['--cert-file', cert, '--key-file', key, '--trusted-ca-file', bundle];
    const asPeer = [
      '--peer-cert-file',
      cert,
      '--peer-key-file',
      key,
      '--peer-trusted-ca-file',
      bundle,
    ];
    const members = ['--initial-cluster', `m0=${peerUrl(0)}`];
    const programs = [
      new StartedCommand(
        ['--listen-client-urls', proxy, ...members, ...served, ...asPeer],
        {},
        'proxy',
      ),
      new StartedCommand(
        ['--listen', bridge, '--endpoints', clientUrl(0), ...flagsOf(ann)],
        {},
        'grpc-proxy',
      ),
    ];
    try {
      await Promise.all(programs.map((program) => program.waitFor(/is ready|gRPC at/, 60_000)));
      expect([await put(proxy, 'b'), await put(proxy, 'b', ann)]).toEqual([
        'refused',
        expect.stringMatching(/^200/),
      ]);
      expect(await new Etcdctl([bridge]).say('get', 'b')).toBe('b\n1\n');
    } finally {
      await Promise.all(programs.map((program) => program.stop()));
    }
  });

  it('get new certificates of a new authority under load, without a failed request', async () => {
    const answers: string[] = [];
    let isDone = false;
    const load = MEMBERS.map(async (member) => {
      while (!isDone) answers.push(await put(clientUrl(member), 'load', ann));
    });
    const [first, second] = [files, new Certificates(join(directory, 'second'))];
    const trust = (...all: Certificates[]) =>
      writeFileSync(bundle, all.map(({ ca }) => readFileSync(ca)).join(''));
    const old = ann;
    const steps = [
      () => trust(first, second),
      () => {
        files = second;
        ann = files.issue('ann', { hosts: '' });
      },
      ...MEMBERS.map((member) => () => install(member)),
      () => trust(second),
    ];
    for (const step of steps) {
      step();
      const count = answers.length + 12;
      await eventually('more requests', 60_000, () => answers.length > count);
    }
    isDone = true;
    await Promise.all(load);
    expect(answers.filter((answer) => !answer.startsWith('200'))).toEqual([]);
    expect(await put(clientUrl(0), 'load', old)).toBe('refused');
    // A member that restarts trusts only the new authority, and the others connect to it again.
    await processes[2]?.stop();
    await start(2);
    expect(await put(clientUrl(2), 'load', ann)).toMatch(/^200/);
  });

  it('take the common name as the user at every door, unless there is a token', async () => {
    const [root, url] = [files.issue('root'), clientUrl(0)];
    const setup = [
      ...['user add root:secret', 'user grant-role root root', 'user add ann --no-password'],
      ...['role add app', 'role grant-permission app --prefix readwrite app/'],
      ...['user grant-role ann app', 'auth enable'],
    ];
    for (const command of setup) expect((await etcdctl(root, ...command.split(' '))).code).toBe(0);
    // A linearizable read, after which this member has applied all of it.
    await ask(`${url}/v3/kv/range`, root, { method: 'POST', body: '{"key":"YQ=="}' });
    for (const [name, door] of Object.entries(doorsOf(url, ann))) {
      const answers = [await door('app/a').catch(String), await door('other').catch(String)];
      expect(
        answers.map((answer) => /permission denied/.test(answer)),
        `${name}: ${answers}`,
      ).toEqual([false, true]);
    }
    expect((await etcdctl(ann, '--user', 'root:secret', 'put', 'other', '1')).code).toBe(0);
    expect(await put(url, 'other', root, { authorization: 'stale.1' })).toContain(
      'invalid auth token',
    );
    expect(await put(url, 'app/a', files.issue('eve'))).toContain('permission denied');
    expect(await put(url, 'other', root, { origin: 'https://127.0.0.2' })).toContain(
      'user name is empty',
    );
    const nameless = files.issue('nameless', { commonName: '' });
    expect(await put(url, 'app/a', nameless)).toContain('user name is empty');
    for (const client of [ann, nameless]) {
      expect(
        await put(url, 'other', client, { [CERTIFICATE_HEADER]: tokenOfName('root') }),
      ).toMatch(/^40[13]/);
    }
  });

  it('take the common name as the user of v2', async () => {
    const v2 = (path: string, client: Issued, method = 'PUT', body?: object) =>
      ask(`${clientUrl(0)}/v2/${path}`, client, {
        method,
        ...(body && {
          body: JSON.stringify(body),
          headers: { 'content-type': 'application/json' },
        }),
      });
    const root = files.issue('root');
    expect(await v2('auth/users/root', root, 'PUT', { user: 'root', password: 'secret' })).toMatch(
      /^201/,
    );
    expect(await v2('auth/enable', root)).toMatch(/^200/);
    expect(await v2('auth/users', root, 'GET')).toMatch(/^200/);
    expect(await v2('auth/users', ann, 'GET')).toMatch(/^401/);
  });
});

/** The ways by which a client uses a key. Each returns or throws its answer. */
function doorsOf(url: string, client: Issued): Record<string, (key: string) => Promise<string>> {
  const sent = (headers: object) => (key: string) => put(url, key, client, headers);
  return {
    gRPC: async (key) => (await etcdctl(client, 'put', key, '1')).errors,
    'the fast path of JSON': sent({}),
    'JSON with a deadline': sent({ 'grpc-timeout': '30S' }),
    'JSON on a connection that closes': sent({ connection: 'close' }),
    'JSON by HTTP/2': async (key) => {
      const session = connectHttp2(url, tlsOf(client));
      const stream = session.request({ ':method': 'POST', ':path': '/v3/kv/put' }).end(bodyOf(key));
      return text(stream).finally(() => session.close());
    },
    'a session': async (key) => {
      const webSocket = ((at: string) =>
        new WebSocket(at, tlsOf(client))) as unknown as NonNullable<EtcdOptions['webSocket']>;
      using etcd = new Etcd({ endpoints: url, transport: 'session', webSocket });
      return String(await etcd.put(key).value('1'));
    },
    'a watch by WebSocket': async (key) => {
      const socket = new WebSocket(`${url.replace('http', 'ws')}/v3/watch`, tlsOf(client));
      await once(socket, 'open');
      socket.send(JSON.stringify({ create_request: { key: btoa(key) } }));
      return String(await once(socket, 'message').finally(() => socket.terminate()));
    },
  };
}
