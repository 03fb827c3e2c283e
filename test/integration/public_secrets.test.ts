import { SignJWT } from 'jose';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { AccessVariables } from '../../src/server/settings/access_variables.ts';
import { memberConfig } from '../../src/server/settings/member_config.ts';
import { admitAs } from '../../src/shared/api/auth/admission.ts';
import { ANONYMOUS } from '../../src/shared/api/call.ts';
import { digestOf } from '../../src/shared/api/clusters/access.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { runHere } from '../support/cli/run.ts';
import { FakeMembers, OK } from '../support/gateway/fake_members.ts';
import { CERTIFICATE, PUBLIC_TEXTS, pemOf, RSA } from '../support/public_keys.ts';
import { sped } from '../support/testing/backups.ts';
import { post, ROOT, ROOT_PASSWORD, SECURED } from '../support/testing/passwords.ts';
import { OPERATOR_TOKEN, releaseOf, Site } from '../support/testing/site.ts';

/** Public key material is never a secret, in whichever variable it stands. */

const release = await releaseOf();
const PUT = '/v3/kv/put';
const ROOM = `/clusters/room${PUT}`;
const CONVERSION = 'openssl x509 -pubkey -noout';
/** It fits into a header. */
const BODY = CERTIFICATE.replace(/-.*-|\n/g, '');
const OF_ROOM = { cluster: 'room', role: 'root' };

afterEach(() => vi.restoreAllMocks());

function tokens(claims: object, publicText: string) {
  const jwt = () => new SignJWT({ ...claims }).setIssuedAt().setExpirationTime('1h');
  return Promise.all([
    jwt().setProtectedHeader({ alg: 'RS256' }).sign(RSA.privateKey),
    jwt().setProtectedHeader({ alg: 'HS256' }).sign(utf8(publicText)),
  ]);
}

function deploy(variables: Readonly<Record<string, string>>) {
  const site = new Site(release, 1, { ...SECURED, ETCD_LOG_LEVEL: 'warn', ...variables });
  onTestFinished(() => site[Symbol.asyncDispose]());
  const warnings = vi.spyOn(console, 'warn').mockReturnValue();
  const textOf = async (sent: Promise<Response>) => {
    const response = await site.hurry(sent);
    return `${response.status} ${await site.hurry(response.text())}`;
  };
  return {
    call: (path: string, token: string, body?: object) => textOf(post(site, path, token, body)),
    ask: (method: string, path: string, token: string) => {
      const headers = { authorization: `Bearer ${token}` };
      return textOf(site.binding.fetch(`http://etcd${path}`, { method, headers }));
    },
    logged: (text: string) => warnings.mock.calls.filter((line) => `${line}`.includes(text)).length,
    async doctor() {
      const args = ['doctor', '--endpoints', await site.url(), '--user', `root:${ROOT_PASSWORD}`];
      const { output } = await sped(site, runHere(args));
      expect(output).toContain('there are no alarms');
      // The clock of the site runs fast.
      return output.split('\n').filter((line) => /^FAIL {2}(?!clocks)/.test(line));
    },
  };
}

describe('EDGETCD_CLUSTER_KEY', () => {
  it.each(PUBLIC_TEXTS)('accepts no token if it is %s', async (_, __, EDGETCD_CLUSTER_KEY) => {
    const closed = { ALLOW_NONE_AUTHENTICATION: '', ETCD_LOG_LEVEL: 'error' };
    const members = new FakeMembers({ ...closed, EDGETCD_CLUSTERS: 'on', EDGETCD_CLUSTER_KEY });
    members.behave('m1', () => ({ ...OK, status: 401, body: '{"code":16}' }));
    for (const authorization of await tokens(OF_ROOM, EDGETCD_CLUSTER_KEY)) {
      const response = await members.post(ROOM, '{}', { authorization });
      expect(`${response.status} ${await response.text()}`).toMatch(
        /^401 .*EDGETCD_CLUSTER_KEY is/,
      );
    }
  });

  it('names the conversion in the refusal, the log and doctor, and stops no other credential', async () => {
    const { call, logged, doctor } = deploy({ EDGETCD_CLUSTER_KEY: CERTIFICATE });
    for (const token of await tokens(OF_ROOM, CERTIFICATE)) {
      expect(await call(ROOM, token)).toContain(CONVERSION);
    }
    for (const [path, token] of [
      [PUT, ROOT],
      [ROOM, ROOT],
      [ROOM, OPERATOR_TOKEN],
    ] as const) {
      expect(await call(path, token)).toMatch(/^200/);
    }
    expect(logged(CONVERSION)).toBe(1);
    expect(await doctor()).toEqual([expect.stringContaining(CONVERSION)]);
  });

  it('verifies with the converted key, also if its line ends are escaped', async () => {
    const key = pemOf(RSA.publicKey).replaceAll('\n', '\\n');
    const { call, logged, doctor } = deploy({ EDGETCD_CLUSTER_KEY: key });
    const [signers, anyones] = await tokens(OF_ROOM, key);
    expect(await call(ROOM, signers)).toMatch(/^200/);
    expect(await call(ROOM, anyones)).toMatch(/^401/);
    expect([logged('EDGETCD_CLUSTER_KEY'), await doctor()]).toEqual([0, []]);
  });
});

it.each(['pub-key', 'priv-key'])(
  'HS256 accepts no JWT by a public %s, and logins go on',
  async (option) => {
    const KEY = pemOf(RSA.publicKey);
    const ETCD_AUTH_TOKEN = `jwt,sign-method=HS256,${option}=$KEY`;
    const { call, logged, doctor } = deploy({ ETCD_AUTH_TOKEN, KEY });
    const login = await call('/v3/auth/authenticate', '', {
      name: 'root',
      password: ROOT_PASSWORD,
    });
    expect(await call(PUT, JSON.parse(login.slice(4)).token)).toMatch(/^200/);
    const [signers, anyones] = await tokens({ username: 'root', revision: 1_000 }, KEY);
    expect(await call(PUT, signers)).toMatch(/^401 .*ETCD_AUTH_TOKEN is a public key.* RS256/);
    expect(await call(PUT, anyones)).toMatch(/^401 .*"etcdserver: invalid auth token"/);
    expect(logged('ETCD_AUTH_TOKEN is a public key')).toBe(1);
    expect(await doctor()).toEqual([expect.stringContaining('ETCD_AUTH_TOKEN is a public key')]);
  },
);

it.each([
  ['EDGETCD_OPERATOR_TOKEN', 'GET', '/backups'],
  ['EDGETCD_OPERATOR_TOKEN', 'GET', '/clusters/room'],
  ['EDGETCD_OPERATOR_TOKEN', 'GET', '/edgetcd/version'],
  ['EDGETCD_METRICS_TOKEN', 'GET', '/metrics'],
  ['EDGETCD_DISCOVERY_SECRET', 'GET', '/new'],
  ['PEER_SECRET', 'POST', '/raft'],
])('a public %s does not open %s %s', async (name, method, path) => {
  const { ask, call, logged } = deploy({ EDGETCD_DISCOVERY_SERVICE: 'on', [name]: BODY });
  expect(await ask(method, path, BODY)).toMatch(RegExp(`^40[13] .*${name} is a public key`));
  expect(await call(PUT, ROOT)).toMatch(/^200/);
  expect(logged(`${name} is a public key`)).toBe(1);
});

it('a member takes no public key for the password of root, for its peers or for common names', () => {
  const config = (variables: object) => () => memberConfig('edgetcd/a', { ...variables });
  const peers = { ETCD_NAME: 'a', ETCD_INITIAL_CLUSTER: 'a=https://a.example,b=https://b.example' };
  expect(config({ ETCD_ROOT_PASSWORD: BODY })).toThrow('ETCD_ROOT_PASSWORD is a public key');
  expect(config({ ETCD_ROOT_PASSWORD: 'my-password.json' })).not.toThrow();
  expect(config({ ...peers, PEER_SECRET: BODY })).toThrow('PEER_SECRET is a public key');
  expect(config({ EDGETCD_CERTIFICATE_KEY: BODY })().auth.certificateKey).toBeNull();
});

it('a socket that such a value has opened at an earlier release does not resume', () => {
  for (const name of ['EDGETCD_CLUSTER_KEY', 'EDGETCD_OPERATOR_TOKEN']) {
    const resumes = (value: string) => {
      const access = new AccessVariables({ [name]: value });
      const admission = { ...admitAs('root'), secret: digestOf(value) };
      return access.admits({ ...ANONYMOUS, admission, accessDigest: access.digest });
    };
    expect([resumes(BODY), resumes(OPERATOR_TOKEN)]).toEqual([false, true]);
  }
  const resumes = (key: string) => {
    const ETCD_AUTH_TOKEN = `jwt,sign-method=HS256,priv-key=${key}`;
    const accessDigest = digestOf(ETCD_AUTH_TOKEN);
    return new AccessVariables({ ETCD_AUTH_TOKEN }).admits({ ...ANONYMOUS, accessDigest });
  };
  expect([resumes(BODY), resumes(OPERATOR_TOKEN)]).toEqual([false, true]);
});
