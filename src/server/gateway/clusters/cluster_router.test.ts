import { exportSPKI, generateKeyPair, SignJWT } from 'jose';
import { describe, expect, it } from 'vitest';
import { FakeMembers, OK, REFUSED } from '../../../../test/support/gateway/fake_members.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';

const OPERATOR = 'the token of the operator';
const KEY = 'a secret of more than thirty-two bytes';
const ON = {
  ALLOW_NONE_AUTHENTICATION: '',
  EDGETCD_CLUSTERS: 'on',
  EDGETCD_OPERATOR_TOKEN: OPERATOR,
  EDGETCD_CLUSTER_KEY: KEY,
};
const OPEN = { EDGETCD_CLUSTERS: 'open' };
const PUT = '/clusters/room-1/v3/kv/put';

const claims = (changes: object = {}, alg = 'HS256') =>
  new SignJWT({ cluster: 'room-1', role: 'writer', ...changes })
    .setIssuedAt()
    .setExpirationTime('1h')
    .setProtectedHeader({ alg });

/** The deployment's own cluster refuses every token. */
function withUsers(variables: object): FakeMembers {
  const members = new FakeMembers(variables);
  for (const name of ['m1', 'm2', 'm3']) {
    members.behave(name, () => ({ ...OK, status: 401, body: '{"code":16}' }));
  }
  return members;
}

/** The objects that a request with this credential has reached, and its status. */
async function result(members: FakeMembers, token: string | null, path = PUT) {
  members.seen.length = 0;
  const { status } = await members.post(path, '{}', token === null ? {} : { authorization: token });
  const objects = members.seen.map(({ object }) => object).filter((name) => name.includes('room'));
  return { status, objects: [...new Set(objects)] };
}

const GRANTED = { status: 200, objects: ['edgetcd/clusters/room-1/m1'] };
const REJECTED = { status: 401, objects: [] };

describe('the paths of named clusters', () => {
  it('do not exist unless EDGETCD_CLUSTERS is set', async () => {
    const members = new FakeMembers();
    const response = await members.post(PUT);
    expect(response.status).toBe(404);
    expect(await response.text()).toContain('EDGETCD_CLUSTERS');
    expect(members.seen).toEqual([]);
  });

  it('are those of the root, for the first member of the cluster', async () => {
    const members = new FakeMembers(OPEN);
    await members.post(`${PUT}?utf8=true`, '{"key":"YQ=="}');
    await members.fetch('/clusters/room-1/version');
    expect(members.seen).toMatchObject([
      { object: 'edgetcd/clusters/room-1/m1', path: '/cluster', body: 'describe' },
      { object: 'edgetcd/clusters/room-1/m1', path: '/v3/kv/put', body: '{"key":"YQ=="}' },
      { object: 'edgetcd/clusters/room-1/m1', path: '/version' },
    ]);
  });

  it('redirect to a path of the same cluster', async () => {
    const response = await new FakeMembers(OPEN).post('/clusters/room-1/v3//kv/put');
    expect(response.headers.get('location')).toBe(PUT);
  });

  it('lead a browser to the console of the deployment', async () => {
    const members = new FakeMembers({ ...OPEN, CONSOLE: {} });
    const response = await members.fetch('/clusters/room-1/', { headers: { accept: 'text/html' } });
    const location = response.headers.get('location') ?? '';
    const { href } = new URL(location, 'https://etcd.example/clusters/room-1/');
    expect(href).toBe('https://etcd.example/console/?cluster=room-1');
  });

  it.each(['-room', 'a room', 'röom', 'r'.repeat(129), ''])(
    'refuse the name "%s"',
    async (name) => {
      const members = new FakeMembers(OPEN);
      const path = `/clusters/${encodeURIComponent(name)}/v3/kv/put`;
      const response = await members.post(path);
      expect(response.status).toBe(400);
      expect(await response.text()).toMatch(
        /the name of a cluster (is empty|has at most|consists)/,
      );
      expect(members.seen).toEqual([]);
    },
  );
});

it('the list refuses what cannot be the name of a cluster', async () => {
  const members = new FakeMembers(OPEN);
  for (const query of ['prefix=%E2%82%AC', 'after=%E2%82%AC']) {
    expect((await members.fetch(`/clusters?${query}`)).status).toBe(400);
  }
});

describe('a credential', () => {
  it('is required, and without one no object is contacted', async () => {
    const members = withUsers(ON);
    expect(await result(members, null)).toEqual(REJECTED);
    expect(await result(members, 'nonsense')).toEqual(REJECTED);
    expect(await result(members, `Bearer ${OPERATOR}`)).toEqual(GRANTED);
  });

  it('is checked before the body of a request', async () => {
    expect(await result(withUsers(ON), null, '/clusters/room-1/copy')).toEqual(REJECTED);
  });

  it('is a token that the app has signed for this cluster', async () => {
    const members = withUsers(ON);
    expect(await result(members, await claims().sign(utf8(KEY)))).toEqual(GRANTED);
    expect(members.seen.at(-1)?.context?.admission).toMatchObject({ role: 'writer' });
    const rejected = [
      claims({ cluster: 'room-2' }).sign(utf8(KEY)),
      claims({ role: '' }).sign(utf8(KEY)),
      claims().setExpirationTime('-1s').sign(utf8(KEY)),
      claims().sign(utf8(`another ${KEY}`)),
    ];
    for (const token of rejected) expect(await result(members, await token)).toEqual(REJECTED);
  });

  it.each([
    ['has expired', claims().setExpirationTime('-1s')],
    ['is for the cluster room-2', claims({ cluster: 'room-2' })],
    ['has no valid claim role', claims({ role: undefined })],
    ['has no valid claim role', claims({ role: '' })],
  ])('that %s says so, if the app has signed it', async (reason, token) => {
    const members = withUsers(ON);
    const messageFor = async (key: string) => {
      const authorization = await token.sign(utf8(key));
      return (await members.post(PUT, '{}', { authorization })).text();
    };
    expect(await messageFor(KEY)).toContain(`the token ${reason}`);
    expect(await messageFor(`another ${KEY}`)).toContain('needs a credential');
  });

  it('may be signed with a private key, whose public one is no secret', async () => {
    const { publicKey, privateKey } = await generateKeyPair('ES256', { extractable: true });
    const pem = await exportSPKI(publicKey);
    const members = withUsers({ ...ON, EDGETCD_CLUSTER_KEY: pem });
    const signed = await claims({}, 'ES256').sign(privateKey);
    expect(await result(members, signed)).toEqual(GRANTED);
    expect(await result(members, await claims().sign(utf8(pem)))).toEqual(REJECTED);
  });

  it('is the token of a user that may write the key of the cluster', async () => {
    const members = new FakeMembers(ON);
    members.behave('m1', () => {
      const { context, body } = members.seen.at(-1) ?? {};
      if (context?.token === null) return { ...OK, status: 400, body: '{"code":3}' };
      const isPermitted = context?.token === 'ann' && body?.includes('"clusters/room-1"');
      return isPermitted ? OK : { ...OK, status: 403, body: '{"code":7}' };
    });
    expect(await result(members, 'ann')).toEqual(GRANTED);
    expect(await result(members, 'bob')).toEqual(REJECTED);
    expect(await result(members, 'ann', '/clusters/room-2/v3/kv/put')).toEqual(REJECTED);
  });

  it('is not looked up if it is longer than any token', async () => {
    const members = withUsers(ON);
    expect(await result(members, 'x'.repeat(limits.authTokenCharsMax + 1))).toEqual(REJECTED);
    expect(members.seen).toEqual([]);
  });

  it('proves nothing while authentication is disabled', async () => {
    expect(await result(new FakeMembers(ON), 'anything')).toEqual(REJECTED);
  });

  it('proves nothing if the cluster is too busy for the same request without it', async () => {
    const members = new FakeMembers(ON);
    members.behave('m1', () => {
      const isAnonymous = members.seen.at(-1)?.context?.token === null;
      return isAnonymous ? { ...OK, status: 429, body: '{"code":8}' } : OK;
    });
    expect(await result(members, 'anything')).toEqual({ status: 503, objects: [] });
  });

  it('for one cluster neither describes nor deletes it', async () => {
    const members = withUsers(ON);
    const headers = { authorization: await claims({ role: 'root' }).sign(utf8(KEY)) };
    for (const method of ['GET', 'PUT', 'DELETE']) {
      expect((await members.fetch('/clusters/room-1', { method, headers })).status).toBe(403);
    }
    expect(members.seen).toEqual([]);
  });
});

describe('a cluster whose first member is unreachable', () => {
  function withThreeMembers(): FakeMembers {
    const members = new FakeMembers(OPEN);
    const places = ['m1', 'm2', 'm3'].map((name) => ({ name, location: null }));
    const record = { createdMs: 1, members: places, jurisdiction: null };
    const kv = { key: btoa('active/room-1'), value: btoa(JSON.stringify(record)) };
    members.behave('clusters/directory', () => ({ ...OK, body: JSON.stringify({ kvs: [kv] }) }));
    return members;
  }

  it.each(['/v3/kv/range', '/v3/kv/put'])('is found by the directory: %s', async (path) => {
    const members = withThreeMembers();
    members.behave('clusters/room-1/m1', () => new Error('lost'));
    const first = await members.post(`/clusters/room-1${path}`);
    // A lost write may have been executed, so only the client may repeat it.
    expect(first.status).toBe(path === '/v3/kv/put' ? 503 : 200);
    members.seen.length = 0;
    expect((await members.post(`/clusters/room-1${path}`)).status).toBe(200);
    expect(members.asked).toEqual(['clusters/room-1/m2']);
  });

  it('is also found if an earlier release has removed that member', async () => {
    const members = withThreeMembers();
    members.behave('clusters/room-1/m1', () => REFUSED);
    expect((await members.post(PUT)).status).toBe(200);
    expect(members.asked.at(-1)).toBe('clusters/room-1/m2');
  });

  it('says in its description whose figures are missing', async () => {
    const members = withThreeMembers();
    members.behave('clusters/room-1/m1', () => new Error('lost'));
    const response = await members.fetch('/clusters/room-1');
    expect(await response.json()).toMatchObject({ unreachable: ['m1'] });
  });
});

describe('the first use of a cluster', () => {
  it.each(['/v3/kv/put', '/v3/watch'])('creates it and repeats the call: %s', async (path) => {
    const members = new FakeMembers(OPEN);
    const definition = {
      name: 'room-1',
      createdMs: 1,
      replacedMs: null,
      members: [{ name: 'm1', location: null }],
      jurisdiction: null,
      limits: {},
      auth: null,
    };
    members.clusterReply = { outcome: 'created', definition };
    members.behave('clusters/room-1/m1', () => {
      return members.seen.length === 2 ? { ...REFUSED, isAbsent: true } : OK;
    });
    expect((await members.post(`/clusters/room-1${path}`)).status).toBe(200);
    expect(members.seen.map((each) => each.path)).toEqual(['/cluster', path, '/cluster', path]);
  });

  it('is not a snapshot, which would save nothing', async () => {
    const members = new FakeMembers(OPEN);
    members.behave('clusters/room-1/m1', () => ({ ...REFUSED, isAbsent: true }));
    const response = await members.post('/clusters/room-1/v3/maintenance/snapshot');
    expect(response.status).toBe(404);
    expect(await response.text()).toContain('there is no such cluster');
    expect(members.seen.map(({ body }) => body)).toEqual(['describe', '{}']);
  });

  it('does not revive a deleted one', async () => {
    const members = new FakeMembers(OPEN);
    members.clusterReply = { outcome: 'wasDeleted', deletedMs: 0 };
    members.behave('clusters/room-1/m1', () => ({ ...REFUSED, isAbsent: true }));
    const response = await members.post(PUT);
    expect(response.status).toBe(404);
    expect(await response.text()).toMatch(/was deleted 1970.*: PUT \/clusters\/room-1 creates/);
  });
});
