import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  failure,
  hang,
  header,
  type Serve,
  Servers,
  well,
} from '../../test/support/client/fake_servers.ts';
import * as repeatedCall from './transport/repeated_call.ts';

const kv = { key: 'YQ==', value: 'Yg==', mod_revision: '6', version: '1', lease: '1' };
const created = { header, created: true };
const compacted = { header, canceled: true, compact_revision: '9' };

const html = (status: number) => () => new Response('<html>', { status });
const lines = (...results: object[]) =>
  new Response(results.map((result) => `${JSON.stringify({ result })}\n`).join(''));

/** A client whose first call of the path ends as given. The next ten requests get the page. */
function interrupted(page: Serve, path: string, first: Serve, later: Serve) {
  const pause = vi.spyOn(repeatedCall, 'backoffMs').mockReturnValue(0);
  let pagesLeft: number | null = null;
  const serve: Serve = (...call) => {
    if (pagesLeft !== null && pagesLeft-- > 0) return page(...call);
    // Like etcd, this server holds no leases.
    if (call[0] === '/v3/lease/hold') return html(404)();
    if (call[0] !== path) return well(...call);
    if (pagesLeft !== null) return later(...call);
    pagesLeft = 10;
    return first(...call);
  };
  const etcd = new Servers({ a: serve }).open();
  onTestFinished(() => {
    etcd.close();
    pause.mockRestore();
  });
  return etcd;
}

const changed = () => lines(created, { header, events: [{ kv }] });

describe.each<[string, Serve]>([
  ['a challenge', html(403)],
  ['a missing route', html(404)],
  ['a login page', html(200)],
  ['an error in JSON', () => Response.json({ code: 403, message: 'no' }, { status: 403 })],
])('after %s of a proxy', (_, page) => {
  it('a watch resumes', async () => {
    const etcd = interrupted(page, '/v3/watch', () => lines(created), changed);
    expect((await etcd.watch()[Symbol.asyncIterator]().next()).value).toMatchObject({
      revision: 6,
    });
  });

  it('a view loads its keys again', async () => {
    const etcd = interrupted(page, '/v3/watch', () => lines(created, compacted), changed);
    const value = new Promise((resolve, onError) => {
      etcd
        .view('', { onError })
        .then(
          (view) => view.subscribe(() => view.getSnapshot().has('a') && resolve(true)),
          onError,
        );
    });
    expect(await value).toBe(true);
  });

  it('a presence returns', async () => {
    const watchesAgain = new Promise((resolve, reject) => {
      const later: Serve = (_path, _body, init) => {
        resolve(true);
        return hang(init);
      };
      const etcd = interrupted(page, '/v3/watch', () => lines(created, compacted), later);
      etcd.presence('a').then(({ signal }) => signal.addEventListener('abort', reject), reject);
    });
    expect(await watchesAgain).toBe(true);
  });

  it('an observer learns the next leader', async () => {
    const leader = (lease: string) => () => lines({ header, kv: { ...kv, lease } });
    const leaders = interrupted(page, '/v3/election/observe', leader('1'), leader('2'))
      .election('e')
      .observe();
    await leaders.next();
    expect((await leaders.next()).value).toMatchObject({ lease: 2n });
  });

  it('a candidate joins the queue again', async () => {
    const won = () => ({ header, leader: { key: 'YQ==', rev: '6' } });
    const etcd = interrupted(page, '/v3/election/campaign', html(502), won);
    expect(await failure(etcd.election('e').campaign('me'))).toBe('no error');
  });
});

it('a watch ends when the server is gone for good', async () => {
  const etcd = interrupted(html(410), '/v3/watch', () => lines(created), changed);
  await expect(etcd.watch()[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    httpStatus: 410,
  });
});

it("Cloudflare's error 1042 names its remedy, and not the endpoint", async () => {
  using etcd = new Servers({ a: () => new Response('error code: 1042', { status: 404 }) }).open();
  await expect(etcd.get('a')).rejects.toThrow(/1042.*global_fetch_strictly_public.*binding$/);
});
