import { describe, expect, it } from 'vitest';
import { defaults } from '../../shared/config.ts';
import { type MemberEnv, memberConfig, SettingsError } from './member_config.ts';

const THREE = { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3' };
const settings = (env: MemberEnv, name = 'c/m1') => memberConfig(name, env);

describe('member settings', () => {
  it('describe a single-member cluster without any variables', () => {
    const made = settings({}, 'blue/default');
    expect(made).toMatchObject({
      cluster: 'blue',
      name: 'default',
      members: [{ name: 'default', url: 'do://default' }],
      clusterToken: 'etcd-cluster',
      clientUrls: [],
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1_000,
      snapshotCount: 10_000,
      snapshotCatchUpEntries: 5_000,
      txnOpsMax: 128,
      requestBytesMax: 1_572_864,
      quotaBackendBytes: 2_147_483_648,
      logLevel: 'info',
    });
    expect(made.identity).toEqual(made.members);
  });

  it('read every variable', () => {
    const made = settings({
      ...THREE,
      ETCD_INITIAL_CLUSTER_TOKEN: 'token',
      ETCD_ADVERTISE_CLIENT_URLS: 'http://a:1,http://b:2',
      ETCD_HEARTBEAT_INTERVAL: '20',
      ETCD_ELECTION_TIMEOUT: '200',
      ETCD_SNAPSHOT_COUNT: '100',
      ETCD_MAX_TXN_OPS: '7',
      ETCD_MAX_REQUEST_BYTES: '1000',
      ETCD_QUOTA_BACKEND_BYTES: '5000',
      ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL: '1m30s',
      ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL: '1h',
      ETCD_LOG_LEVEL: 'debug',
      EDGETCD_QUIESCE_AFTER: '3000',
      PEER_SECRET: 'secret',
    });
    expect(made).toMatchObject({
      clusterToken: 'token',
      clientUrls: ['http://a:1', 'http://b:2'],
      heartbeatIntervalMs: 20,
      electionTimeoutMs: 200,
      snapshotCount: 100,
      snapshotCatchUpEntries: 100,
      txnOpsMax: 7,
      requestBytesMax: 1_000,
      quotaBackendBytes: 5_000,
      watchProgressNotifyIntervalMs: 90_000,
      logLevel: 'debug',
      quiesceAfterMs: 3_000,
      peerSecret: 'secret',
    });
    expect(made.members.map(({ name }) => name)).toEqual(['m1', 'm2', 'm3']);
  });

  it('treat an empty variable as not set', () => {
    const empty = { ETCD_INITIAL_CLUSTER: '', ETCD_HEARTBEAT_INTERVAL: '', ETCD_LOG_LEVEL: '' };
    expect(settings(empty)).toEqual(settings({}));
    expect(settings(empty).heartbeatIntervalMs).toBe(defaults.heartbeatIntervalMs);
  });

  it('accept lists with blanks, URLs with a trailing slash, and upper-case values', () => {
    const variables = {
      ETCD_ADVERTISE_CLIENT_URLS: 'http://a:1/, http://b:2',
      ETCD_STRICT_RECONFIG_CHECK: 'FALSE',
      ETCD_CLIENT_CERT_AUTH: 'False',
      ETCD_LOG_LEVEL: 'WARN',
    };
    const made = settings(variables);
    expect(made).toMatchObject({
      clientUrls: ['http://a:1', 'http://b:2'],
      strictReconfigCheck: false,
      logLevel: 'warn',
      notes: [],
    });
  });

  it('open a member only if ALLOW_NONE_AUTHENTICATION is exactly "yes"', () => {
    const isOpen = (ALLOW_NONE_AUTHENTICATION: string) =>
      settings({ ALLOW_NONE_AUTHENTICATION }).auth.open;
    expect(isOpen('yes')).toBe(true);
    const others = ['true', 'YES', '1', ' yes', 'no', 'false', '', '"yes"'];
    expect(others.filter(isOpen)).toEqual([]);
  });

  it('warn about quotes in a value and about a misspelled variable', () => {
    const variables = { ETCD_INITIAL_CLUSTER_TOKEN: '"blue"', ETCD_HEARTBEAT_INTERVALL: '5' };
    expect(settings(variables).notes).toEqual([
      'ETCD_INITIAL_CLUSTER_TOKEN has quotes around its value, which belong to it here',
      'unrecognized environment variable ETCD_HEARTBEAT_INTERVALL; did you mean ETCD_HEARTBEAT_INTERVAL?',
    ]);
  });

  it('split the object name at its last slash', () => {
    const { cluster, name } = settings({}, 'team/blue/m1');
    expect([cluster, name]).toEqual(['team/blue', 'm1']);
  });
});

describe('an added member', () => {
  it('joins if it is an object that the settings do not name', () => {
    const { joining, self, members } = settings(THREE, 'c/m4');
    expect(joining).toBe(true);
    expect(self).toEqual({ name: 'm4', url: 'do://m4' });
    expect(members.map(({ name }) => name)).toEqual(['m1', 'm2', 'm3']);
  });

  it('joins if the cluster state is "existing"', () => {
    const variables = {
      ETCD_INITIAL_CLUSTER: 'm1=http://a:1,m4=http://d:1',
      ETCD_INITIAL_CLUSTER_STATE: 'existing',
      PEER_SECRET: 's',
    };
    expect(settings(variables, 'c/m4')).toMatchObject({
      joining: true,
      self: { name: 'm4', url: 'http://d:1' },
    });
    expect(settings({ ...variables, ETCD_INITIAL_CLUSTER_STATE: 'new' }, 'c/m4').joining).toBe(
      false,
    );
  });
});

describe('invalid settings are reported', () => {
  const remote = 'm1=https://a.example,m2=https://b.example';
  it.each<[MemberEnv, RegExp]>([
    [
      { ETCD_INITIAL_CLUSTER: 'm1' },
      /^ETCD_INITIAL_CLUSTER must be a list like m1=.*, not "m1": "m1" is not name=value$/,
    ],
    [
      { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m1=do://m1' },
      /^ETCD_INITIAL_CLUSTER must be a list.*: m1 is there twice$/,
    ],
    [
      { ETCD_INITIAL_CLUSTER: 'm2=https://b.example' },
      /^couldn't find local name "m1" in the initial/,
    ],
    [
      { ETCD_INITIAL_CLUSTER_STATE: 'old' },
      /^ETCD_INITIAL_CLUSTER_STATE must be one of new, exist.*, not "old"/,
    ],
    [
      { ETCD_STRICT_RECONFIG_CHECK: 'so' },
      /^ETCD_STRICT_RECONFIG_CHECK must be true or false, not "so"/,
    ],
    [{ ETCD_INITIAL_CLUSTER: 'm1=m1' }, /^ETCD_INITIAL_CLUSTER: m1=m1 is neither/],
    [{ ETCD_INITIAL_CLUSTER: 'm1=ftp://m1' }, /^ETCD_INITIAL_CLUSTER: m1=ftp:\/\/m1 is neither/],
    [{ ETCD_INITIAL_CLUSTER: 'm1=do://m9' }, /^ETCD_INITIAL_CLUSTER: m1=do:\/\/m9 is neither/],
    [{ EDGETCD_IDENTITY_CLUSTER: 'nonsense' }, /^EDGETCD_IDENTITY_CLUSTER must be a list/],
    [{ ...THREE, EDGETCD_IDENTITY_CLUSTER: 'm1=do://m1' }, /^EDGETCD_IDENTITY_CLUSTER .*m2, m3/],
    [
      { ...THREE, EDGETCD_IDENTITY_CLUSTER: 'm1=x,m2=x,m3=y' },
      /^EDGETCD_IDENTITY_CLUSTER: m1 and m2 have the same URL/,
    ],
    [
      { ETCD_INITIAL_CLUSTER: 'm1=https://a,m2=https://a', PEER_SECRET: 's' },
      /^ETCD_INITIAL_CLUSTER: m1 and m2 have the same URL/,
    ],
    [{ ETCD_INITIAL_CLUSTER: remote }, /^PEER_SECRET is not set/],
    [
      { ETCD_HEARTBEAT_INTERVAL: 'fast' },
      /^ETCD_HEARTBEAT_INTERVAL must be a number of milliseconds of at least 1, not "fast"$/,
    ],
    [{ ETCD_HEARTBEAT_INTERVAL: '-1' }, /^ETCD_HEARTBEAT_INTERVAL must be .* of at least 1, not/],
    [{ ETCD_HEARTBEAT_INTERVAL: '1.5' }, /^ETCD_HEARTBEAT_INTERVAL must be a number/],
    [{ ETCD_HEARTBEAT_INTERVAL: '0' }, /^ETCD_HEARTBEAT_INTERVAL must be .* of at least 1, not/],
    [{ ETCD_ELECTION_TIMEOUT: '1e3' }, /^ETCD_ELECTION_TIMEOUT must be a number/],
    [{ ETCD_ELECTION_TIMEOUT: '499' }, /--election-timeout\[499ms\] should be at least as 5 times/],
    [{ ETCD_ELECTION_TIMEOUT: '50001' }, /--election-timeout\[50001ms\] is too long/],
    [{ ETCD_SNAPSHOT_COUNT: '0' }, /^ETCD_SNAPSHOT_COUNT must be a number of at least 1, not "0"$/],
    [
      { ETCD_SNAPSHOT_COUNT: ' 1' },
      /^ETCD_SNAPSHOT_COUNT must be .*, not " 1"; leave out the blanks/,
    ],
    [{ ETCD_MAX_TXN_OPS: 'all' }, /^ETCD_MAX_TXN_OPS must be a number/],
    [{ ETCD_MAX_TXN_OPS: '0' }, /^ETCD_MAX_TXN_OPS must be a number of at least 1/],
    [{ ETCD_MAX_REQUEST_BYTES: '1572865' }, /^ETCD_MAX_REQUEST_BYTES is at most 1572864/],
    [{ ETCD_MAX_REQUEST_BYTES: '0' }, /^ETCD_MAX_REQUEST_BYTES must be a number of at least 1/],
    [
      { ETCD_QUOTA_BACKEND_BYTES: '9007199254740992' },
      /^ETCD_QUOTA_BACKEND_BYTES must be a number/,
    ],
    [
      { ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL: '99ms' },
      /^ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL must be a duration of at least 100ms/,
    ],
    [{ EDGETCD_VERSION_INDEX_BYTES: '1073741825' }, /^EDGETCD_VERSION_INDEX_BYTES is at most 1073/],
    [
      { EDGETCD_QUIESCE_AFTER: 'never' },
      /^EDGETCD_QUIESCE_AFTER must be a number of milliseconds, not "never"/,
    ],
    [
      { ETCD_ROOT_PASSWORD: 'x'.repeat(1_025) },
      /^ETCD_ROOT_PASSWORD must have at most 1024 bytes$/,
    ],
    [
      { ETCD_LOG_LEVEL: 'trace' },
      /^ETCD_LOG_LEVEL must be one of debug, info, warn, error, not "trace"$/,
    ],
  ])('%j', (env, words) => {
    expect(() => settings(env)).toThrow(SettingsError);
    expect(() => settings(env)).toThrow(words);
  });

  it.each([
    ['"http://a:1"', 'leave out the quotes, which `docker run --env-file` keeps'],
    ['http://a:1,b:2', 'must be URLs like http://10.0.0.1:2379, not "b:2"'],
    ['http://a:1,', 'not ""'],
  ])('for the client URL %s', (urls, words) => {
    expect(() => settings({ ETCD_ADVERTISE_CLIENT_URLS: urls })).toThrow(words);
  });

  it('all at once', () => {
    const env = {
      ETCD_HEARTBEAT_INTERVAL: '10s',
      ETCD_ADVERTISE_CLIENT_URLS: 'ftp://a',
      ETCD_AUTH_TOKEN: 'jwt',
      ETCD_CERT_FILE: '/cert.pem',
      ETCD_INITIAL_CLUSTER: 'm1',
    };
    const problems = () => {
      try {
        settings(env);
      } catch (error) {
        if (error instanceof SettingsError) return error.problems;
      }
      return [];
    };
    const named = problems().map((problem) => /^\w+/.exec(problem)?.[0]);
    expect(named.sort()).toEqual(Object.keys(env).sort());
  });

  it('for an object without a name', () => {
    expect(() => settings({}, '')).toThrow(SettingsError);
    expect(() => settings(THREE, '')).toThrow(SettingsError);
  });

  it('except for a missing secret of a single member', () => {
    expect(settings({ ETCD_INITIAL_CLUSTER: 'm1=https://a.example' }).peerSecret).toBe('');
  });
});
