import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import {
  failure,
  header,
  type Serve,
  Servers,
  stopped,
  well,
} from '../../test/support/client/fake_servers.ts';
import { Cluster, Code, Etcd, type NamedCluster, type SocketLike } from './index.ts';

describe('a client of a named cluster', () => {
  it.each(['http://a.test', 'http://a.test/', 'http://a.test/etcd'])(
    'appends the path of the cluster to %s',
    async (endpoints) => {
      const below = new URL(endpoints).pathname.replace(/\/$/, '');
      const servers = new Servers({ a: well });
      await servers.open({ endpoints, cluster: 'room-42' }).get('k');
      await servers.open({ endpoints }).cluster('room-42').get('k');
      const path = `a ${below}/clusters/room-42/v3/kv/range`;
      expect(servers.asked).toEqual([path, path]);
    },
  );

  it('appends it to a binding, and to the URL of a session', async () => {
    const asked: string[] = [];
    const binding = {
      fetch: async (url: string) => {
        asked.push(url);
        return Response.json({ header });
      },
    };
    await new Etcd({ binding, cluster: 'a' }).get('k');
    const webSocket = (url: string, protocols: readonly string[]): never => {
      asked.push(`${url} ${protocols}`);
      throw new Error('no');
    };
    const options = { endpoints: 'https://a.test', transport: 'session', webSocket } as const;
    const etcd = new Etcd({ ...options, auth: { token: 't.1' }, timeoutMs: 20 });
    await failure(etcd.get('k'));
    expect([...new Set(asked.splice(1))]).toEqual(['wss://a.test/v3/session ']);
    await failure(etcd.cluster('b').get('k'));
    expect([...new Set(asked)]).toEqual([
      'http://etcd/clusters/a/v3/kv/range',
      'wss://a.test/clusters/b/v3/session Bearer,t.1',
    ]);
  });

  it('leads to the other clusters of the deployment', async () => {
    const servers = new Servers({ a: well });
    await servers.open().cluster('a').cluster('b').get('k');
    expect(servers.asked).toEqual(['a /clusters/b/v3/kv/range']);
  });

  it.each(['a/b', '..', '', 'x'.repeat(129)])('rejects the name %j with the rule', async (name) => {
    const etcd = new Etcd({ endpoints: 'http://a' });
    const rule = expect.objectContaining({
      name: 'TypeError',
      message: expect.stringMatching(/^the name of a cluster (consists|is empty|has at most 128)/),
    });
    expect(() => new Etcd({ endpoints: 'http://a', cluster: name })).toThrow(rule);
    expect(() => etcd.cluster(name)).toThrow(rule);
    await expect(etcd.clusters.delete(name)).rejects.toThrow(rule);
    await expect(etcd.clusters.describe(name)).rejects.toThrow(rule);
  });

  it('leaves etcd.cluster the object with the members', async () => {
    const members = [{ ID: '7', name: 'm1' }];
    const servers = new Servers({ a: () => ({ header, members }) });
    const { cluster } = servers.open();
    expect(cluster).toBeInstanceOf(Cluster);
    expect(await cluster.memberList()).toMatchObject([{ ID: 7n, name: 'm1' }]);
    expect(await cluster('x').cluster.memberList()).toMatchObject([{ ID: 7n, name: 'm1' }]);
    expect(servers.asked).toEqual([
      'a /v3/cluster/member/list',
      'a /clusters/x/v3/cluster/member/list',
    ]);
  });
});

describe('closing', () => {
  it('a client closes those of its named clusters, with their pending calls', async () => {
    const etcd = new Servers({ a: stopped }).open({ timeoutMs: 0 });
    const [busy, idle] = [etcd.cluster('a'), etcd.cluster('b')];
    const pending = [busy.get('k'), busy.clusters.describe('c')].map(failure);
    await new Promise((resolve) => setTimeout(resolve, 10));
    etcd.close();
    const closed = { message: 'the client is closed' };
    expect(await Promise.all(pending)).toMatchObject([closed, closed]);
    expect(await failure(idle.get('k'))).toMatchObject(closed);
    expect(await failure(etcd.cluster('c').get('k'))).toMatchObject(closed);
    expect(await failure(etcd.clusters.describe('c'))).toMatchObject(closed);
  });

  it('the client of a named cluster closes no other', async () => {
    const etcd = new Servers({ a: well }).open();
    const same = etcd.cluster('a');
    etcd.cluster('a').close();
    expect(await failure(same.get('k'))).toBe('no error');
    expect(await failure(etcd.get('k'))).toBe('no error');
  });

  it('is not needed for the memory of a client that is no longer used', async () => {
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    const etcd = new Servers({ a: well }).open();
    const open = async (name: string) => {
      const client = etcd.cluster(name);
      await client.get('k');
      return new WeakRef(client);
    };
    const used = await Promise.all(['a', 'b', 'c'].map(open));
    await new Promise((resolve) => setTimeout(resolve, 10));
    collect();
    expect(used.map((each) => each.deref())).toEqual([undefined, undefined, undefined]);
  });
});

describe('credentials', () => {
  const auth = { username: 'ann', password: 'secret' };
  const unauthenticated = (message: string) =>
    Response.json({ error: message, code: Code.unauthenticated, message }, { status: 401 });

  it('are those of a user of the cluster where every client may use it', async () => {
    const servers = new Servers({
      a: (path) => (path.endsWith('authenticate') ? { header, token: 't' } : { header }),
    });
    await servers.open({ auth }).cluster('x').get('k');
    expect(servers.asked).toEqual([
      'a /clusters/x/v3/auth/authenticate',
      'a /clusters/x/v3/kv/range',
    ]);
  });

  it('are those of a user of the deployment where it requires one', async () => {
    let logins = 0;
    const serve: Serve = (path, _body, { headers }) => {
      if (path === '/v3/auth/authenticate') return { header, token: `t${++logins}` };
      const { authorization } = headers as Record<string, string>;
      if (authorization === `t${logins}`) return { header };
      return unauthenticated('edgetcd: a named cluster needs a credential of the deployment');
    };
    const servers = new Servers({ a: serve });
    const etcd = servers.open({ auth });
    const x = etcd.cluster('x');
    await x.get('k');
    await etcd.cluster('y').get('k');
    const login = 'a /v3/auth/authenticate';
    expect(servers.asked).toEqual([
      ...['a /clusters/x/v3/auth/authenticate', login, 'a /clusters/x/v3/kv/range'],
      'a /clusters/y/v3/kv/range',
    ]);
    // The token expires.
    logins++;
    servers.asked.length = 0;
    await x.get('k');
    expect(servers.asked).toEqual([
      ...['a /clusters/x/v3/kv/range', login, 'a /clusters/x/v3/kv/range'],
    ]);
  });
});

it('a session replaces an expired token, although its WebSocket gives no reason', async () => {
  let logins = 0;
  const offered: string[][] = [];
  const webSocket = (_: string, protocols: string[]): SocketLike => {
    offered.push(protocols);
    return {
      send: () => {},
      close: () => {},
      addEventListener: (type, listener) => {
        if (type === 'error') setTimeout(() => listener({}));
      },
    };
  };
  const serve: Serve = (path, _body, { headers }) => {
    if (path.endsWith('authenticate')) return { header, token: `t${++logins}` };
    if ((headers as Record<string, string>)['authorization'] !== 't1') return { header };
    const message = 'edgetcd: a named cluster needs a credential of the deployment';
    return Response.json({ error: message, code: 16, message }, { status: 401 });
  };
  const options = { auth: { username: 'ann', password: 'x' }, transport: 'session', webSocket };
  const etcd = new Servers({ a: serve }).open({ ...options, cluster: 'x', timeoutMs: 300 });
  await failure(etcd.get('k'));
  expect(offered.slice(0, 2)).toEqual([
    ['Bearer', 't1'],
    ['Bearer', 't2'],
  ]);
});

it('a session of a user that is not root connects again after a failed attempt', async () => {
  const aborting = new AbortController();
  let attempts = 0;
  const webSocket = (): SocketLike => {
    if (++attempts === 2) aborting.abort('connects again');
    return {
      send: () => {},
      close: () => {},
      addEventListener: (type, listener) => {
        if (type === 'error') setTimeout(() => listener({}));
      },
    };
  };
  const denied = { code: Code.permissionDenied, message: 'etcdserver: permission denied' };
  const serve: Serve = (path) =>
    path.includes('/v3/auth/') ? Response.json(denied, { status: 403 }) : { header };
  const options = { auth: { token: 't' }, transport: 'session', webSocket, cluster: 'x' };
  const etcd = new Servers({ a: serve }).open(options);
  const { signal } = aborting;
  expect(await failure(etcd.call('/v3/kv/range', {}, { signal }))).toBe('connects again');
});

describe('etcd.clusters', () => {
  const view = {
    name: 'room-42',
    created: '2026-12-23T21:00:00.000Z',
    last_used: null,
    bytes: 40_960,
    members: [{ name: 'm1', location: 'weur' }],
    jurisdiction: 'eu',
    limits: { bytes: 9, requests_per_second: 100 },
    month_dollars: 0.0004,
  };
  const { last_used: lastUsed, month_dollars: monthDollars, ...others } = view;
  const room = { ...others, lastUsed, monthDollars, limits: { bytes: 9, requestsPerSecond: 100 } };

  /** A deployment that records its requests. */
  function deployment(answer: (url: URL) => unknown = () => view) {
    const asked: unknown[] = [];
    const fetch = async (input: string, { method, body }: RequestInit = {}) => {
      const url = new URL(input);
      const sent = body ? [JSON.parse(String(body))] : [];
      asked.push([`${method} ${url.pathname}${url.search}`, ...sent]);
      if (method === 'DELETE') return new Response(null, { status: 204 });
      const given = answer(url);
      return given instanceof Response ? given : Response.json(given);
    };
    const { clusters } = new Etcd({ endpoints: 'http://a.test', transport: 'session', fetch });
    return { asked, clusters };
  }

  it('creates a cluster', async () => {
    const { asked, clusters } = deployment();
    expect(await clusters.create('room-42')).toEqual(room);
    await clusters.create('room-42', {
      locations: ['weur', 'enam', 'wnam'],
      jurisdiction: 'eu',
      limits: { requestsPerSecond: 100 },
      roles: {
        writer: [{ permission: 'Readwrite', prefix: '' }],
        reader: [{ permission: 'Read', key: 'a' }],
      },
      users: { ann: { password: 'secret', roles: ['writer'] } },
      timeoutMs: 5_000,
    });
    expect(asked).toEqual([
      ['PUT /clusters/room-42', {}],
      [
        'PUT /clusters/room-42',
        {
          locations: ['weur', 'enam', 'wnam'],
          jurisdiction: 'eu',
          limits: { requests_per_second: 100 },
          roles: {
            writer: [{ permType: 'READWRITE', key: 'AA==', range_end: 'AA==' }],
            reader: [{ permType: 'READ', key: 'YQ==' }],
          },
          users: { ann: { password: 'secret', roles: ['writer'] } },
        },
      ],
    ]);
  });

  it('lists all pages', async () => {
    const { asked, clusters } = deployment(({ searchParams }) => {
      const after = searchParams.get('after');
      return after === '' ? { clusters: [view, view], next: 'room-42' } : { clusters: [view] };
    });
    const listed: NamedCluster[] = [];
    for await (const each of clusters.list({ prefix: 'room-' })) listed.push(each);
    expect(listed).toEqual([room, room, room]);
    expect(asked).toEqual([
      ['GET /clusters?prefix=room-&after='],
      ['GET /clusters?prefix=room-&after=room-42'],
    ]);
  });

  it('describes, changes, copies and deletes a cluster', async () => {
    const { asked, clusters } = deployment();
    expect(await clusters.describe('a')).toEqual(room);
    expect(await clusters.changeLimits('a', { bytes: 5, requestsPerSecond: null })).toEqual(room);
    expect(await clusters.copy('a', 'b', { revision: 17 })).toEqual(room);
    await clusters.copy('a', 'b', { revision: 0 });
    expect(await clusters.delete('a')).toBeUndefined();
    expect(asked).toEqual([
      ['GET /clusters/a'],
      ['PATCH /clusters/a', { limits: { bytes: 5, requests_per_second: null } }],
      ['POST /clusters/a/copy', { to: 'b', revision: '17' }],
      ['POST /clusters/a/copy', { to: 'b' }],
      ['DELETE /clusters/a'],
    ]);
  });

  it('fails with the code and message of the deployment', async () => {
    const message = 'edgetcd: there is no cluster a';
    const body = { error: message, code: Code.notFound, message };
    const { clusters } = deployment(() => Response.json(body, { status: 404 }));
    expect(await failure(clusters.describe('a'))).toMatchObject({ code: Code.notFound, message });
  });
});
