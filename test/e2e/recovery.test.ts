import { execFile } from 'node:child_process';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';
import { readEnvironment, readUnit, valuesOf } from '../self_hosting/unit_file.ts';
import { Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { Host } from './host.ts';
import { freePorts } from './real_etcd.ts';

/**
 * Runs the commands of docs/operation/self-hosted-recovery.md, with local addresses and folders.
 */

const root = fileURLToPath(new URL('../..', import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const [START = ''] = valuesOf(
  readUnit(read('contrib/systemd/edgetcd.service')),
  'Service',
  'ExecStart',
);
const PASSWORD = 'PASSWORD';
const WAIT_MS = 90_000;

const workshop = new Workshop();
const hosts: Host[] = [];
const clients: Etcd[] = [];
let machines: readonly [Machine, Machine, Machine];
let ports: readonly number[] = [];
let backups = '';

/**
 * A machine that is installed as docs/operation/self-hosting.md says. This class is its systemd.
 */
class Machine {
  readonly address: string;
  readonly name: string;
  readonly dataDir = workshop.dataDir();
  readonly #settings = join(workshop.dataDir(), 'edgetcd.env');
  #host: Host | null = null;

  constructor(number: number) {
    this.address = `10.0.0.${number}`;
    this.name = `m${number}`;
    const own = read('contrib/systemd/edgetcd.env')
      .replace('ETCD_NAME=m1', `ETCD_NAME=${this.name}`)
      .replaceAll('URLS=http://10.0.0.1', `URLS=http://${this.address}`);
    const secrets = `PEER_SECRET=shared\nETCD_ROOT_PASSWORD=${PASSWORD}\n`;
    writeFileSync(this.#settings, this.placed(own) + secrets);
  }

  get host(): Host {
    return must(this.#host, 'it was started');
  }

  placed(text: string): string {
    const port = (machine: string, peer: string) => ports[2 * Number(machine) - (peer ? 1 : 2)];
    return text
      .replaceAll(/10\.0\.0\.(\d):(?:2379|(2380))/g, (_, n, peer) => `127.0.0.1:${port(n, peer)}`)
      .replaceAll('/etc/edgetcd/edgetcd.env', this.#settings)
      .replaceAll('/var/lib/edgetcd', this.dataDir)
      .replaceAll('/var/backups', backups);
  }

  start(changes: Readonly<Record<string, string>> = {}): Host {
    const settings = readEnvironment(readFileSync(this.#settings, 'utf8'));
    const environment = { ...settings, ETCD_DATA_DIR: this.dataDir, ...changes };
    const url = this.placed(`http://${this.address}:2379`);
    this.#host = new Host(START, environment, url, workshop.dataDir());
    hosts.push(this.#host);
    this.#host.start();
    return this.#host;
  }

  /** @returns what the commands have printed */
  async run(commands: string): Promise<string> {
    let output = '';
    for (const command of this.placed(commands).replaceAll('\\\n', '').trim().split('\n')) {
      const [, action] = /^systemctl (\w+) edgetcd$/.exec(command) ?? [];
      if (action === 'stop' || action === 'restart') await this.host.stop();
      if (action === 'start' || action === 'restart') this.start();
      if (action !== undefined) continue;
      const options = { cwd: root, timeout: WAIT_MS };
      const { stdout, stderr } = await promisify(execFile)('sh', ['-c', command], options);
      output += stdout + stderr;
    }
    return output;
  }

  get client(): Etcd {
    const auth = { username: 'root', password: PASSWORD };
    const client = new Etcd({ endpoints: [this.host.url], auth, timeoutMs: WAIT_MS });
    clients.push(client);
    return client;
  }
}

/** The blocks of the page that name their machine, in their order. */
const steps = [
  ...read('docs/operation/self-hosted-recovery.md').matchAll(/```sh\n# on (\S+)\n(.*?)```/gs),
].map(
  ([, address, commands = '']) =>
    () =>
      must(
        machines.find((machine) => machine.address === address),
        'the machine',
      ).run(commands),
);

const ready = (host: Host) => host.waitFor(/is ready/, WAIT_MS);

async function keysAt({ client }: Machine) {
  const { kvs } = await client.call('/v3/kv/range', { key: utf8('k/'), rangeEnd: utf8('k0') });
  return kvs.map(({ key, value, modRevision }) => `${textOf(key)} ${value.length} ${modRevision}`);
}

const PLACE = 'job/7';
const ENDED = 'the restore has ended 1 lease that held a place';

beforeAll(async () => {
  ports = await freePorts(8, 27_460);
  backups = workshop.dataDir();
  machines = [new Machine(1), new Machine(2), new Machine(3)];
});

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await Promise.all(hosts.map((host) => host.kill()));
  await workshop.clear();
});

let written: string[] = [];

test('the manual brings a cluster with authentication back from one of three machines', {
  tags: ['nightly'],
  timeout: 300_000,
}, async () => {
  const [m1, m2, m3] = machines;
  await Promise.all(machines.map((machine) => ready(machine.start())));
  const writer = m2.client;
  await writer.put('k/large').value('x'.repeat(1_000_000));
  await writer.call('/v3/lease/grant', { ID: 7n, TTL: 3_600 });
  await writer.call('/v3/lock/lock', { name: utf8('job'), lease: 7n });
  // From here on each acknowledged write is stored at m1.
  await m3.host.kill();
  await Promise.all(Array.from({ length: 50 }, (_, i) => writer.put(`k/${i}`).value(`${i}`)));
  const { revision } = await writer.put('k/last').value('acknowledged');
  written = await keysAt(m2);
  await Promise.all([m1.host.kill(), m2.host.kill()]);
  const oldDataDir = workshop.dataDir();
  cpSync(m2.dataDir, oldDataDir, { recursive: true });
  for (const { dataDir } of [m2, m3]) rmSync(dataDir, { recursive: true });

  const [force, ...rest] = steps;
  const lost = new RegExp(`all that m1 had stored, up to revision ${revision}\\b`);
  expect(await must(force, 'a first step')()).toMatch(lost);
  expect(m1.host.output).toMatch(lost);
  expect(m1.host.output).toContain(ENDED);
  // A client has seen a revision that only the lost members had.
  const flags = ['k/0', `--rev=${revision + 100}`, `--user=root:${PASSWORD}`];
  for (const command of ['get', 'watch']) {
    const { output, errors } = await runEdgetcd(m1.host.url, [command, ...flags]);
    expect(output + errors).toContain('required revision has been compacted');
  }

  const last = must(rest.pop(), 'a last step');
  for (const step of rest) await step();
  await m3.client.put('new').value('1');
  // The old m2 returns at other addresses, and m1 restarts with the flag.
  const [client = '', peer = ''] = ports.slice(6).map((port) => memberUrl(port));
  const moved = { ETCD_LISTEN_CLIENT_URLS: client, ETCD_LISTEN_PEER_URLS: peer };
  const old = new Machine(2).start({ ...moved, ETCD_DATA_DIR: oldDataDir });
  await m1.run('systemctl restart edgetcd');
  await Promise.all([ready(m1.host), old.waitFor(/a recovery has replaced the cluster/, WAIT_MS)]);
  expect(m1.host.output).toContain('--force-new-cluster has no effect');
  await last();
  await ready(m1.host);

  const members = await m1.client.cluster.memberList();
  expect(members.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
  expect(written).toHaveLength(52);
  for (const machine of machines) expect(await keysAt(machine)).toEqual(written);
  expect(await m1.client.get('new').string()).toBe('1');
  const stranger = await runEdgetcd(m1.host.url, ['get', 'k/0']);
  expect(stranger.errors).toContain('user name is empty');
});

test("etcd's runbook restores that snapshot on three machines", {
  tags: ['nightly'],
  timeout: 300_000,
}, async () => {
  await Promise.all(hosts.map((host) => host.kill()));
  const founders = machines.map(({ name, address }) => `${name}=http://${address}:2380`);
  for (const machine of machines) {
    rmSync(machine.dataDir, { recursive: true, force: true });
    const command =
      `snapshot restore /var/backups/survivor.db --name ${machine.name} --data-dir /var/lib/edgetcd ` +
      `--initial-cluster ${founders} --initial-cluster-token second ` +
      '--bump-revision 1000000000 --mark-compacted ' +
      `--initial-advertise-peer-urls http://${machine.address}:2380`;
    const restored = await runEdgetcd(null, machine.placed(command).split(' '));
    expect(restored).toMatchObject({ code: 0, output: expect.stringContaining('are lost') });
  }
  // As in etcd, the directory decides, and not the flags of the start.
  const starts = machines.map((machine) => machine.start({ ETCD_INITIAL_CLUSTER: '' }));
  await Promise.all(starts.map(ready));
  const [m1, , m3] = machines;
  expect(await m1.client.cluster.memberList()).toHaveLength(3);
  expect([await keysAt(m3), await m3.client.get('new').string()]).toEqual([written, null]);
  const hashes = new Set<number>();
  for (const { host, client } of machines) {
    expect(host.output).toContain(ENDED);
    expect(await client.get(PLACE).string()).toBeNull();
    hashes.add((await client.call('/v3/maintenance/hashkv', {})).hash);
  }
  expect(hashes.size).toBe(1);
});

test('--force-new-cluster makes a restored founder serve without the others', {
  tags: ['nightly'],
  timeout: 300_000,
}, async () => {
  await Promise.all(hosts.map((host) => host.kill()));
  const [m1] = machines;
  rmSync(m1.dataDir, { recursive: true });
  const command =
    'snapshot restore /var/backups/survivor.db --name m1 --data-dir /var/lib/edgetcd ' +
    '--initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380';
  expect(await runEdgetcd(null, m1.placed(command).split(' '))).toMatchObject({ code: 0 });
  await ready(m1.start({ ETCD_FORCE_NEW_CLUSTER: 'true' }));
  expect(await m1.client.cluster.memberList()).toMatchObject([{ name: 'm1' }]);
  expect(await keysAt(m1)).toEqual(written);
  // This restore has kept the revision.
  expect(await m1.client.get(PLACE).string()).toBe('');
});
