import { describe, expect, it } from 'vitest';
import {
  failure,
  refused,
  type Serve,
  Servers,
  well,
} from '../../test/support/client/fake_servers.ts';
import { Code, Etcd } from './index.ts';

const html =
  (status: number): Serve =>
  () =>
    new Response('<h1>hello</h1>', { status });

describe('a permanent error', () => {
  it.each([
    '127.0.0.1:2379',
    'localhost:2379',
    'http://a:2379,http://b:2379',
    'http://user:secret@a',
    'http://a/?x=1',
    'ftp://a',
    '',
  ])('names the invalid option: endpoint %j', (endpoints) => {
    expect(() => new Etcd({ endpoints })).toThrow(/option endpoints.*http:\/\/127/);
  });

  it('names the invalid option: transport', () => {
    const options = { endpoints: 'http://a', transport: 'websocket' as never };
    expect(() => new Etcd(options)).toThrow('the option transport');
  });

  it.each<[string, Serve]>([
    ['a 404 page', html(404)],
    ['a web page', html(200)],
    ['a server that rejects POST', html(501)],
    ['another API', () => ({ message: 'hello' })],
    ['an error of another API', () => Response.json({ message: 'no' }, { status: 403 })],
    [
      'a path without etcd',
      () => Response.json({ code: 5, message: 'Not Found' }, { status: 404 }),
    ],
  ])('fails at once and names the option: %s', async (_, serve) => {
    const servers = new Servers({ a: serve });
    const error = await failure(servers.open().put('a').value('1'));
    expect(error).toMatchObject({ code: Code.unimplemented, outcome: 'none' });
    expect(String(error)).toMatch(/http:\/\/a\.test.*option endpoints/);
    // By PUT, and by POST as for etcd.
    expect(servers.asked.length).toBe(2);
    await expect(servers.open().watch().create()).rejects.toThrow('option endpoints');
  });

  it('at one endpoint does not prevent the use of the others', async () => {
    const servers = new Servers({ a: html(404), b: refused, c: well });
    expect(await failure(servers.open().put('a').value('1'))).toBe('no error');
  });

  it('does not include a 502 of a proxy, which the client retries', async () => {
    let count = 0;
    const servers = new Servers({
      a: (...call) => (count++ < 2 ? html(502)(...call) : well(...call)),
    });
    expect(await failure(servers.open().get('a'))).toBe('no error');
  });

  it('includes the cause', async () => {
    const error = await failure(new Servers({ a: refused }).open({ timeoutMs: 500 }).get('a'));
    expect(error).toMatchObject({ message: 'no connection: fetch failed: ECONNREFUSED' });
  });
});
