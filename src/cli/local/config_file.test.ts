import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { memberConfig } from '../../server/settings/member_config.ts';
import { readMemberCommandLine } from './member_options.ts';
import { readCommandLine } from './start_options.ts';

const home = mkdtempSync(join(tmpdir(), 'edgetcd-'));
const path = join(home, 'etcd.conf.yml');
afterAll(() => rmSync(home, { recursive: true, force: true }));

function read(text: string | Buffer, argv: readonly string[] = [], environment = {}) {
  writeFileSync(path, text);
  return readMemberCommandLine(['--config-file', path, ...argv], environment);
}

test('takes the old key of the authorities in both sections', () => {
  const { tls } = read(
    'client-transport-security:\n  ca-file: /a\npeer-transport-security:\n  ca-file: /b',
  );
  expect([tls?.clients?.trustedCaFile, tls?.peers?.trustedCaFile]).toEqual(['/a', '/b']);
});

test("reads a file in etcd's format, with each kind of value", () => {
  const options = read(
    `
# This is the configuration file for the etcd server.
name: 'm1'
data-dir: /var/lib/mine
wal-dir:
snapshot-count: 10_000
heartbeat-interval: 200
listen-client-urls: http://127.0.0.1:4001,http://[::1]:4001
initial-cluster-token: 007
strict-reconfig-check: no
corrupt-check-time: 60000000000
auto-compaction-retention: "1"
log-level: debug
log-outputs: [stderr, stdout]
discovery: ~
client-transport-security:
  cert-file:
  client-cert-auth: false
peer-transport-security: null
`,
  );
  expect(options).toMatchObject({
    name: 'm1',
    dataDir: '/var/lib/mine',
    logLevel: 'debug',
    notes: [],
  });
  expect(options.clientListeners).toMatchObject([{ port: 4001 }, { port: 4001 }]);
  expect(options.variables).toMatchObject({
    ETCD_SNAPSHOT_COUNT: '10000',
    ETCD_HEARTBEAT_INTERVAL: '200',
    ETCD_INITIAL_CLUSTER_TOKEN: '007',
    ETCD_STRICT_RECONFIG_CHECK: 'false',
    ETCD_CORRUPT_CHECK_TIME: '60000000000ns',
    ETCD_LOG_OUTPUTS: 'stderr,stdout',
  });
  expect(options.variables).not.toHaveProperty('ETCD_WAL_DIR');
  expect(options.variables).not.toHaveProperty('ETCD_DISCOVERY');
});

test.each([
  'snapshot-count: 5.0e+03',
  'snapshot-count: 5e3',
  'snapshot-count: +5_000',
  'snapshot-count: 0x1388',
  'snapshot-count: 011610',
  'snapshot-count: !!int 5000',
  'snapshot-count: !own 5000',
  'log-outputs: [\n  stderr\n]\nsnapshot-count: 5000',
  '# first\n---\nsnapshot-count: 5000\n--- [',
  'Snapshot-Count: 5000',
  'snapshot-count: 1\nsnapshot-count: 5000',
  '%YAML 1.1\n---\nsnapshot-count: 5000\n...\n',
  'snapshot-count: 5000\n---\n',
  'snapshot-count: 5000\n---\nsnapshot-count: [',
  'shared: &shared {snapshot-count: 5000}\n<<: *shared',
  '{"snapshot-count": 5000, "wal-dir": null}',
  '\ufeffsnapshot-count: 5000\r\n',
  Buffer.from('\ufeffsnapshot-count: 5000', 'utf16le'),
])('reads %j as etcd does', (text) => {
  expect(read(text).variables).toMatchObject({ ETCD_SNAPSHOT_COUNT: '5000' });
});

test('reads a file without settings, and tells a quoted word from null', () => {
  for (const text of ['', '# nothing\n', '---\n']) expect(read(text).notes).toEqual([]);
  expect(read('name: "null"').name).toBe('null');
});

test("the file replaces etcd's variables, and a note names each ignored one", () => {
  const environment = { ETCD_SNAPSHOT_COUNT: '5', ETCD_ROOT_PASSWORD: 'p', EDGETCD_CLUSTER: 'c' };
  const options = read('name: m1', ['--name', 'm2', '--no-restart'], environment);
  expect(options).toMatchObject({ name: 'm1', restart: false });
  expect(options.variables).toMatchObject({ ETCD_ROOT_PASSWORD: 'p', EDGETCD_CLUSTER: 'c' });
  expect(options.variables).not.toHaveProperty('ETCD_SNAPSHOT_COUNT');
  expect(options.notes).toEqual([
    `--name is ignored: ${path} decides`,
    `ETCD_SNAPSHOT_COUNT is ignored: ${path} decides`,
  ]);
});

test('the variable names a file like the flag, also for npm start', () => {
  writeFileSync(path, 'name: m1\nmax-txn-ops: 7\nheartbeat-intervall: 5\n');
  const environment = { ETCD_CONFIG_FILE: path };
  expect(readMemberCommandLine([], environment).name).toBe('m1');
  const options = readCommandLine([], environment);
  expect(options.variables).toEqual({ ETCD_MAX_TXN_OPS: '7' });
  expect(options.notes).toEqual([
    `${path}: unknown key "heartbeat-intervall"; did you mean "heartbeat-interval"?`,
    `ETCD_NAME has no effect on npm start; npm run member obeys it`,
  ]);
});

test.each([
  ['a: [', 'must be a YAML file'],
  ['name: a\nb: c: d', 'at line 2, column 5)'],
  ['- a', 'must be a YAML file of "key: value" lines'],
  ['name: {a: b}', 'in which "name" has a plain value'],
  ['snapshot-count: 1.5', 'snapshot-count in'],
  ['heartbeat-interval: 1s', `heartbeat-interval in ${path} must be a number of milliseconds`],
  ['peer-transport-security: {auto-tls: maybe}', `peer-auto-tls in ${path} must be true or false`],
])('rejects %j', (text, message) => {
  expect(() => read(text)).toThrow(message);
});

test('rejects a missing file', () => {
  const missing = () => readMemberCommandLine(['--config-file', '/none.yml'], {});
  expect(missing).toThrow(
    '--config-file must be a file that can be read (ENOENT), not "/none.yml"',
  );
});

test('reads v3 discovery from its nested maps', () => {
  const { variables, tls } = read(`
discovery-config:
  token: three
  client:
    endpoints: ["10.0.0.8:2379", "https://10.0.0.9:2379"]
    max-recv-bytes: 0
    secure: { cacert: /ca.pem }
    auth: { username: ann, password: secret }
`);
  expect(memberConfig('c/default', variables)).toMatchObject({
    clusterToken: 'three',
    bootstrap: {
      endpoints: ['https://10.0.0.8:2379', 'https://10.0.0.9:2379'],
      login: { name: 'ann', password: 'secret' },
    },
  });
  expect(tls?.discovery?.trustedCaFile).toBe('/ca.pem');
});

test.each([
  ['discovery-config: { token: t }', 'both'],
  ['discovery-config: { token: t, endpoints: [a] }', 'unknown key "endpoints"'],
  ['discovery_config: { token: t }', 'did you mean "discovery-config"?'],
  ['inital-cluster: m1=http://a:1', 'did you mean "initial-cluster"?'],
])('founds no cluster of one by %s', (text, message) => {
  expect(() => read(text)).toThrow(message);
});
