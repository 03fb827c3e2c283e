import { describe, expect, it } from 'vitest';
import {
  failure,
  hang,
  header,
  type Serve,
  Servers,
} from '../../../test/support/client/fake_servers.ts';
import { CLIENT_ERRORS } from '../../shared/api/errors/client_errors.ts';
import type { EtcdOptions, ReadOptions } from '../index.ts';

const BOUND = { maxStalenessMs: 1_000 };

/** A client whose server records what each request asks for. */
function open(options: EtcdOptions, serve: Serve = () => ({ header })) {
  const asked: string[] = [];
  const servers = new Servers({
    a: (path, body, init) => {
      const own = Object.entries(init.headers ?? {}).filter(([name]) => name.includes('edgetcd'));
      const words = own.map(([name, value]) => `${name.replace('x-edgetcd-', '')}=${value}`);
      if (JSON.stringify(body).includes('serializable')) words.push('serializable');
      asked.push(words.join(' '));
      return serve(path, body, init);
    },
  });
  return { etcd: servers.open(options), asked };
}

/** A cluster at this revision, which rejects other floors as a member does. */
const clusterAt =
  (id: string, revision: number): Serve =>
  (_path, _body, { headers }) => {
    const [floorId = id, floor = 0] =
      new Headers(headers).get('x-edgetcd-min-revision')?.split('.') ?? [];
    const [code, message] = CLIENT_ERRORS.floorNotReached;
    if (floorId === id && Number(floor) <= revision)
      return { header: { cluster_id: id, revision } };
    return Response.json({ code, message }, { status: 400 });
  };

describe('the options of a read', () => {
  it.each<[EtcdOptions, ReadOptions, string]>([
    [{}, {}, ''],
    [{ minRevision: '1.3' }, {}, ''],
    [{}, { minRevision: '1.3' }, 'max-staleness=5000 min-revision=1.3'],
    [
      { ...BOUND, minRevision: '1.3' },
      { minRevision: '1.2' },
      'max-staleness=1000 min-revision=1.3',
    ],
    [BOUND, { maxStalenessMs: 0 }, ''],
    [BOUND, { leased: true }, 'read=leased'],
    [{ leased: true, staleIfErrorMs: 9 }, BOUND, 'max-staleness=1000 stale-if-error=9'],
  ])('%j with %j send "%s"', async (defaults, own, sent) => {
    const { etcd, asked } = open(defaults);
    await etcd.get('a').options(own);
    expect(asked).toEqual([sent]);
  });

  it('do not relax an update, a transaction or a read of a revision by default', async () => {
    const { etcd, asked } = open(BOUND);
    await etcd.update('a', () => undefined);
    await etcd.txn().then(etcd.get('a')).commit();
    await etcd.get('a').revision(3);
    expect(asked).toEqual(['', '', '']);
  });

  it.each([-1, 0.5, 60_001, Number.NaN])('reject the bound %d', async (maxStalenessMs) => {
    expect(() => open({ maxStalenessMs })).toThrow(/from 0 to 60000/);
    expect(await failure(open({}).etcd.get('a').options({ maxStalenessMs }))).toBeInstanceOf(
      TypeError,
    );
  });
});

it('a server that ignores the options reads linearizably, and its result has no age', async () => {
  const { etcd, asked } = open({});
  const read = () => etcd.get('a').serializable();
  const results = [
    await read().options(BOUND).response(),
    await etcd.txn().then(read()).options(BOUND).commit(),
    await read().response(),
  ];
  expect(results).toMatchObject(Array(3).fill({ revision: 5, ageMs: null, source: null }));
  expect(asked.map((each) => each.includes('serializable'))).toEqual([false, false, true]);
});

describe('the floor', () => {
  it('rises with every response, also for the next client of a named cluster', async () => {
    const { etcd, asked } = open(BOUND);
    await etcd.cluster('room').put('a', '1');
    await etcd.cluster('room').get('a');
    await etcd.cluster('other').get('a');
    expect(asked.slice(1)).toEqual(['max-staleness=1000 min-revision=1.5', 'max-staleness=1000']);
    expect([etcd.minRevision, etcd.cluster('room').minRevision]).toEqual([null, '1.5']);
  });

  it('of the options is tried only once at a named cluster', async () => {
    const { etcd, asked } = open({ ...BOUND, minRevision: '1.3' }, clusterAt('2', 7));
    for (let i = 0; i < 3; i++) await etcd.cluster('room').get('a');
    expect(asked.slice(2)).toEqual(Array(2).fill('max-staleness=1000 min-revision=2.7'));
  });

  it.each([
    ['another cluster', '1.3', ['max-staleness=1000 min-revision=1.3', '']],
    ['a lost history', '2.900', ['max-staleness=1000 min-revision=2.900', '']],
    ['no cluster', '2.7\n', ['']],
  ])('of %s gives way to that of a linearizable read', async (_, minRevision, first) => {
    const { etcd, asked } = open({ ...BOUND, minRevision }, clusterAt('2', 7));
    expect(await etcd.get('a').response()).toMatchObject({ revision: 7, ageMs: 0 });
    await etcd.get('a');
    expect(asked).toEqual([...first, 'max-staleness=1000 min-revision=2.7']);
  });

  it('lets no read go back while it is in doubt', async () => {
    let isDown = true;
    const denied = () => Response.json({ code: 7, message: 'no' }, { status: 403 });
    const { etcd, asked } = open({ ...BOUND, minRevision: '1.3' }, (path, body, init) =>
      isDown && asked.length > 1 ? denied() : clusterAt('2', 7)(path, body, init),
    );
    await failure(etcd.get('a'));
    isDown = false;
    await etcd.get('a');
    expect(asked.slice(1)).toEqual(['', '']);
  });
});

it('a view misses no deletion that etcd has compacted at the next revision', async () => {
  let reads = 0;
  const serve: Serve = (path, { create_request: create }, init) => {
    const now = { ...header, revision: '6' };
    if (path === '/v3/kv/range') {
      const kvs = [{ key: btoa('a'), mod_revision: '2' }];
      return reads++ === 0 ? { header, kvs, count: '1' } : { header: now };
    }
    if (Number(create?.['start_revision']) >= 6) return hang(init);
    return { result: { header: now, canceled: true, compact_revision: '6' } };
  };
  using etcd = open({}, serve).etcd;
  const view = await etcd.view('');
  await new Promise<void>((resolve) => view.subscribe(resolve));
  expect([view.size, view.getSnapshot().size]).toEqual([1, 0]);
});
