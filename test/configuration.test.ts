import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { memberConfig, SettingsError } from '../src/server/settings/member_config.ts';
import {
  FIXED_VALUES,
  NO_EFFECT,
  OBEYED,
  OWN_VARIABLES,
} from '../src/server/settings/unsupported_vars.ts';

/** docs/reference/configuration.md describes every variable correctly. */

const root = fileURLToPath(new URL('..', import.meta.url));
const document = readFileSync(join(root, 'docs/reference/configuration.md'), 'utf8');

/** The rows of the table under a heading, by cell, without the markup of code. */
function tableOf(heading: string): string[][] {
  const section = document.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? '';
  const rows = section.split('\n').filter((line) => line.startsWith('| `'));
  return rows.map((row) =>
    row
      .slice(2, -2)
      .split(/ ?\| /)
      .map((cell) => cell.replace(/^`([^`]*)`$/, '$1')),
  );
}

/** The variables in the interfaces of the code. */
function declared(): string[] {
  const folders = ['src/server/settings', 'src/server/member/auth', 'src/server/gateway/options'];
  const sources = folders.flatMap((folder) =>
    readdirSync(join(root, folder))
      .filter((name) => /\.ts$/.test(name) && !name.endsWith('.test.ts'))
      .map((name) => readFileSync(join(root, folder, name), 'utf8')),
  );
  const names = sources.flatMap((source) =>
    [...source.matchAll(/^ {2}readonly ([A-Z][A-Z0-9_]+)\?: string;/gm)].map(
      ([, name]) => name ?? '',
    ),
  );
  return [...new Set(names)].sort();
}

const obeyed = tableOf('Variables').map(([name = '', value = '']) => ({ name, value }));
/** Variables of the gateway, and those that identify the member. */
const elsewhere = new Set([
  'EDGETCD_WORKER_LOCATION',
  'ETCD_CORS',
  'ETCD_ENABLE_V2',
  'ETCD_HOST_WHITELIST',
  'ETCD_NAME',
  'EDGETCD_ACCESS_LOG',
  'EDGETCD_BINDING_ROLES',
  'EDGETCD_SHARED_BATCHES',
  'EDGETCD_STREAM_HEARTBEATS',
  'EDGETCD_STREAM_PROBES',
  'EDGETCD_CLUSTER',
  'EDGETCD_CLUSTERS',
  'EDGETCD_CLUSTERS_URL',
  'EDGETCD_CLUSTER_KEY',
  'EDGETCD_CLUSTER_TEMPLATE',
  'EDGETCD_DEVELOPMENT',
  'EDGETCD_DISCOVERY_SECRET',
  'EDGETCD_DISCOVERY_SERVICE',
  'EDGETCD_DISCOVERY_TTL',
  'EDGETCD_DISCOVERY_URL',
  'EDGETCD_KV_FROM',
  'EDGETCD_KV_TO',
  'EDGETCD_LOOPBACK_ONLY',
  'EDGETCD_METRICS_TOKEN',
  'EDGETCD_OPERATOR_TOKEN',
]);
const ofMember = obeyed.filter(({ name }) => !elsewhere.has(name));
const load = (variables: Record<string, string>) => memberConfig('c/m1', variables);

describe('docs/reference/configuration.md', () => {
  it('lists exactly the supported variables', () => {
    expect(obeyed.map(({ name }) => name)).toEqual(declared());
  });

  it('matches the table of flags', () => {
    const ofEtcdsKind = declared().filter((name) => name.startsWith('ETCD_'));
    expect([...OBEYED].sort()).toEqual(ofEtcdsKind);
  });

  it('matches the variables that the log does not call unknown', () => {
    expect(OWN_VARIABLES).toEqual(declared().filter((name) => name.startsWith('EDGETCD_')));
  });
});

describe('a supported variable', () => {
  it.each(ofMember.filter(({ value }) => value !== ''))('$name is $value by default', (each) => {
    // A cluster of one member has another default.
    const isForSeveral = each.name === 'EDGETCD_QUIESCE_AFTER';
    const cluster = isForSeveral ? { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2' } : {};
    // A new deployment waits for its features only if the variable is set.
    const hasDefaultFeatureDelay = each.name !== 'EDGETCD_FEATURE_DELAY';
    const expected = { ...load(cluster), hasDefaultFeatureDelay };
    expect(load({ ...cluster, [each.name]: each.value })).toEqual(expected);
  });

  it.each(ofMember)('$name changes the settings', ({ name }) => {
    const result = () => {
      try {
        // Invalid for most variables; valid for names, URLs and secrets.
        return JSON.stringify(load({ [name]: 'yes' }));
      } catch (error) {
        if (error instanceof SettingsError) return error.message;
        throw error;
      }
    };
    expect(result()).not.toBe(JSON.stringify(load({})));
  });
});

describe('a variable with one possible value', () => {
  it.each(Object.entries(FIXED_VALUES))('%s', (name, [value, reason]) => {
    expect(load({ [name]: value })).toEqual(load({}));
    const other = value === 'true' ? 'false' : 'something';
    expect(() => load({ [name]: other })).toThrow(SettingsError);
    expect(() => load({ [name]: other })).toThrow(`${name} must`);
    expect(() => load({ [name]: other })).toThrow(reason);
  });
});

describe('a variable without effect', () => {
  it.each(Object.entries(NO_EFFECT))('%s is reported', (name, reason) => {
    expect(load({ [name]: 'x' }).notes).toEqual([`${name} has no effect: ${reason}`]);
  });

  it('is reported if it is unknown and starts with ETCD_', () => {
    expect(load({ ETCD_HEART_BEAT: '5', HOME: '/', ETCDCTL_API: '3' }).notes).toEqual([
      'unrecognized environment variable ETCD_HEART_BEAT',
    ]);
  });

  it.each([
    ['EDGETCD_BACKUP_RETENTON', 'EDGETCD_BACKUP_RETENTION'],
    ['EDGETCD_ROOT_PASSWORD', 'ETCD_ROOT_PASSWORD'],
    ['ETCD_OPERATOR_TOKEN', 'EDGETCD_OPERATOR_TOKEN'],
  ])('is reported as %s, with the hint %s', (name, meant) => {
    expect(load({ [name]: 'secret' }).notes).toEqual([
      `unrecognized environment variable ${name}; did you mean ${meant}?`,
    ]);
  });

  it('is not reported if a command reads it, or if it has the key of tokens', () => {
    const ETCD_AUTH_TOKEN = 'jwt,sign-method=HS256,priv-key=$EDGETCD_MY_KEY';
    const variables = { ETCD_AUTH_TOKEN, EDGETCD_MY_KEY: 'k'.repeat(64), EDGETCD_PROFILE: 'a' };
    expect(load(variables).notes).toEqual([]);
  });
});
