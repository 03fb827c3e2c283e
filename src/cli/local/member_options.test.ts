import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DATABASES } from '../../node/supervisor/data_directory.ts';
import { memberConfig } from '../../server/settings/member_config.ts';
import { OBEYED, VARIABLES_ONLY } from '../../server/settings/unsupported_vars.ts';
import { helpText } from '../../shared/lib/command.ts';
import { variableOf } from '../../shared/lib/flags.ts';
import { MEMBER, readMemberCommandLine } from './member_options.ts';

const read = (argv: string, environment: Record<string, string> = {}) =>
  readMemberCommandLine(argv.split(' ').filter(Boolean), environment);

test('the defaults are those of etcd', () => {
  expect(read('')).toEqual({
    name: 'default',
    dataDir: resolve('.edgetcd-default'),
    clientListeners: [{ host: '127.0.0.1', port: 2379 }],
    peerListeners: [{ host: '127.0.0.1', port: 2380 }],
    variables: {
      ALLOW_NONE_AUTHENTICATION: 'yes',
      EDGETCD_LOOPBACK_ONLY: 'yes',
      EDGETCD_QUIESCE_AFTER: '0',
      ETCD_ADVERTISE_CLIENT_URLS: 'http://127.0.0.1:2379',
      ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://localhost:2380',
      ETCD_LOG_LEVEL: 'info',
      ETCD_NAME: 'default',
    },
    logLevel: 'info',
    restart: true,
    peerUrl: 'http://localhost:2380',
    forceNewCluster: false,
    grpc: true,
    httpListeners: [],
    metricsListeners: [],
    guardsLoopback: false,
    tls: null,
    hosts: ['127.0.0.1', 'localhost'],
    trustsPeerCertificates: false,
    notes: [],
  });
});

test('a member sleeps only if the operator says so', () => {
  const sleeping = { EDGETCD_QUIESCE_AFTER: '5000' };
  expect(read('', sleeping).variables).toMatchObject(sleeping);
});

test('flags and variables are equivalent', () => {
  const settings = {
    name: 'm1',
    'data-dir': '/x',
    'listen-client-urls': 'http://10.0.0.1:2379,http://127.0.0.1:2379',
    'listen-peer-urls': 'http://[::1]:2380',
    'advertise-client-urls': 'http://a:2379',
    'initial-advertise-peer-urls': 'http://a:2380',
    'initial-cluster': 'm1=http://a:2380,m2=http://b:2380',
    'initial-cluster-state': 'existing',
    'initial-cluster-token': '007',
    'log-level': 'warn',
  };
  const secret = { PEER_SECRET: 's' };
  const argv = Object.entries(settings).map(([flag, value]) => `--${flag}=${value}`);
  const environment = Object.fromEntries(
    Object.entries(settings).map(([flag, value]) => [variableOf(flag), value]),
  );
  const byFlags = read(argv.join(' '), secret);
  expect(byFlags).toEqual(read('', { ...environment, ...secret }));
  expect(byFlags).toMatchObject({
    dataDir: '/x',
    clientListeners: [
      { host: '10.0.0.1', port: 2379 },
      { host: '127.0.0.1', port: 2379 },
    ],
    peerListeners: [{ host: '::1', port: 2380 }],
    logLevel: 'warn',
  });
  expect(byFlags?.variables).toEqual({
    EDGETCD_QUIESCE_AFTER: '0',
    ETCD_NAME: 'm1',
    ETCD_ADVERTISE_CLIENT_URLS: 'http://a:2379',
    ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://a:2380',
    ETCD_INITIAL_CLUSTER: 'm1=http://a:2380,m2=http://b:2380',
    ETCD_INITIAL_CLUSTER_STATE: 'existing',
    ETCD_INITIAL_CLUSTER_TOKEN: '007',
    ETCD_LOG_LEVEL: 'warn',
    ...secret,
  });
});

test('a member beyond loopback is closed by default', () => {
  const open = (argv: string, environment = {}) =>
    read(argv, environment).variables['ALLOW_NONE_AUTHENTICATION'];
  const wide = '--listen-peer-urls http://0.0.0.0:2380';
  expect(open(wide)).toBeUndefined();
  expect(open(wide, { ALLOW_NONE_AUTHENTICATION: 'yes' })).toBe('yes');
  expect(open('', { ALLOW_NONE_AUTHENTICATION: 'no' })).toBe('no');
});

test.each([
  ['--listen-client-urls unix:///run/etcd.sock', 'open'],
  ['--listen-client-http-urls http://10.0.0.1:2382', 'closed'],
  ['--listen-client-urls unix://a:1 --listen-peer-urls http://10.0.0.1:2380', 'closed'],
  ['TLS --listen-client-urls https://10.0.0.1:2379,http://127.0.0.1:2379', 'guarded'],
  ['TLS --listen-client-urls https://10.0.0.1:2379,http://10.0.0.1:2378', 'closed'],
  [
    'TLS --listen-client-urls https://10.0.0.1:2379 --listen-client-http-urls http://[::]:1',
    'closed',
  ],
  ['--auto-tls --listen-client-urls https://10.0.0.1:2379,http://127.0.0.1:2379', 'closed'],
])('with %s a member is %s', (flags, access) => {
  const tls = '--cert-file c --key-file k --trusted-ca-file ca';
  const { variables, guardsLoopback } = read(flags.replace('TLS', tls));
  const open = guardsLoopback ? 'guarded' : 'open';
  expect(variables['ALLOW_NONE_AUTHENTICATION'] === 'yes' ? open : 'closed').toBe(access);
});

test("secrets and edgetcd's variables reach the member, others do not", () => {
  const environment = {
    PEER_SECRET: 's',
    ETCD_SNAPSHOT_COUNT: '5',
    EDGETCD_CLUSTER: 'c',
    HOME: '/',
  };
  expect(read('', environment).variables).toMatchObject({
    PEER_SECRET: 's',
    ETCD_SNAPSHOT_COUNT: '5',
    EDGETCD_CLUSTER: 'c',
  });
  expect(Object.keys(read('', environment).variables ?? {})).not.toContain('HOME');
});

test("flags follow Go's rules", () => {
  const argv = ['-name', 'm1', '--enable-v2', '-max-txn-ops=5', '--quota-backend-bytes', '-1'];
  const options = readMemberCommandLine([...argv, '-name=m2', '--discovery='], {});
  expect(options.variables).toMatchObject({
    ETCD_NAME: 'm2',
    ETCD_ENABLE_V2: 'true',
    ETCD_MAX_TXN_OPS: '5',
    ETCD_QUOTA_BACKEND_BYTES: '-1',
  });
  expect(options.notes).toEqual(['--name is given more than once; the last counts: m2']);
});

test.each([
  ['--listen-client-urls http://example.com:1', 'expected IP in URL for binding'],
  ['--listen-client-urls 127.0.0.1:1', 'must be like http://127.0.0.1:2379'],
  ['--listen-client-urls http://127.0.0.1', 'must be like http://127.0.0.1:2379'],
  ['--listen-client-urls unix://', 'must be like http://127.0.0.1:2379'],
  ['--listen-peer-urls http://127.0.0.1:70000', 'must be like http://127.0.0.1:2379'],
  ['--listen-client-urls http://0.0.0.0:2379', '--advertise-client-urls is required'],
  ['--listen-client-http-urls http://127.0.0.1:2379', 'need ports of their own'],
  ['--listen-client-http-urls https://127.0.0.1:1', 'needs --cert-file'],
  ['--listen-client-urls unixs:///run/etcd', 'needs --cert-file'],
  ['--name a/b', '--name must be'],
  ['--log-level loud', '--log-level must be one of'],
  ['--enable-v2=maybe', '--enable-v2 must be true or false, not "maybe"'],
  ['--client-cert-auth true', 'write --client-cert-auth=true'],
  ['--unsafe-no-fsync', '--unsafe-no-fsync must be false here'],
  ['--discovery-cert /a.pem', 'TLS takes both --discovery-cert and --discovery-key'],
  ['--discovery-token t', 'both --discovery-token and ETCD_DISCOVERY_ENDPOINTS must be set'],
  ['--discovery-token t --discovery-endpoints a:1,', '--discovery-endpoints must be a list like'],
  ['--discovery-token t --discovery-endpoints a:1 --discovery-user ann', 'must be name:password'],
  ['--proxy on', '--proxy must be off here, not "on": a proxy is started by npm run proxy'],
  ['--lisen-client-urls http://127.0.0.1:1', 'did you mean --listen-client-urls?'],
  ['--max-txn-ops', '--max-txn-ops needs a value'],
  ['now', 'unexpected argument "now"'],
])('rejects "%s"', (argv, message) => {
  expect(() => read(argv)).toThrow(message);
});

test('one error lists all problems, by the names that the user gave', () => {
  const environment = {
    ETCD_ADVERTISE_CLIENT_URLS: '"http://127.0.0.1:2379"',
    ETCD_ENABLE_V2: 'maybe',
  };
  const wrong = () =>
    read('--name a/b --heartbeat-interval 10s --unsafe-no-fsync --nmae b', environment);
  expect(wrong).toThrow(/^6 problems:\n/);
  for (const name of ['name', 'heartbeat-interval', 'unsafe-no-fsync']) {
    expect(wrong).toThrow(`  --${name} must be`);
  }
  expect(wrong).toThrow('  unknown flag --nmae; did you mean --name?');
  expect(wrong).toThrow(/ETCD_ADVERTISE_CLIENT_URLS must be URLs .* leave out the quotes/);
  expect(wrong).toThrow('ETCD_ENABLE_V2');
});

test("a flag together with its variable is an error, with etcd's message", () => {
  expect(() => read('--name a', { ETCD_NAME: 'a' })).toThrow(
    'conflicting environment variable "ETCD_NAME" is shadowed by corresponding command-line flag ' +
      '(either unset environment variable or disable flag)',
  );
});

test('the help text lists every supported flag', () => {
  const listed = [...helpText(MEMBER).matchAll(/^ {2}--([\w-]+)/gm)].map(([, flag = '']) => flag);
  const variables = listed.map(variableOf);
  const obeyed = [...OBEYED].filter((name) => !VARIABLES_ONLY.includes(name));
  expect(variables).toEqual(expect.arrayContaining(obeyed));
});

test('the variable of a switch has the spellings of Go, and no others', () => {
  const isForced = (text: string) => read('', { ETCD_FORCE_NEW_CLUSTER: text }).forceNewCluster;
  expect(['1', 'True', 'FALSE'].map(isForced)).toEqual([true, true, false]);
  expect(() => isForced('"true"')).toThrow('ETCD_FORCE_NEW_CLUSTER must be true or false');
});

test('--initial-cluster must have the peer URL only at the first start', () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'edgetcd-member-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const first = `--name a --data-dir ${dataDir} --initial-cluster a=http://127.0.0.1:1`;
  const updated = `${first} --initial-advertise-peer-urls http://127.0.0.1:2`;
  expect(() => read(updated)).toThrow('missing from --initial-advertise-peer-urls');
  mkdirSync(join(dataDir, 'a', DATABASES), { recursive: true });
  expect(read(updated).peerUrl).toBe('http://127.0.0.1:2');
  expect(read(first).peerUrl).toBe('http://127.0.0.1:1');
});

test('feature gates add up, and none passes in silence', () => {
  const gates = '--feature-gates=InitialCorruptCheck=true --feature-gates=PriorityRequest=true';
  const { variables } = read(`${gates},LeaseCheckpoint=true`);
  expect(memberConfig('c/default', variables)).toMatchObject({
    initialCorruptCheck: true,
    notes: ['PriorityRequest', 'LeaseCheckpoint'].map((gate) =>
      expect.stringContaining(`the feature gate ${gate} has no effect`),
    ),
  });
  expect(() => read('--feature-gates=InitialCoruptCheck=true')).toThrow(
    'unknown gate InitialCoruptCheck; did you mean InitialCorruptCheck?',
  );
});
