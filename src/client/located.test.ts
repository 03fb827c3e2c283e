import { expect, test } from 'vitest';
import { Etcd, type EtcdOptions } from './index.ts';

/** The first request that the client sends through a binding. */
async function sent(options: EtcdOptions, use: (etcd: Etcd) => PromiseLike<unknown>) {
  let first: { url: string; cf: unknown } | undefined;
  const fetch = async (url: string, init?: object) => {
    first ??= { url: url.replace(/.*v3/, ''), cf: Reflect.get(init ?? {}, 'cf') };
    return Response.json({ code: 3, message: 'enough' }, { status: 400 });
  };
  using etcd = new Etcd({ binding: { fetch }, ...options });
  await expect(Promise.resolve(use(etcd))).rejects.toThrow();
  return first;
}

test('tells a service binding where the request comes from, and no more', async () => {
  const cf = { continent: 'OC', latitude: '-33.9', longitude: '151.2' };
  const request = { cf: { ...cf, postalCode: '2000' } };
  expect(await sent({ request }, (etcd) => etcd.get('a'))).toEqual({ url: '/kv/range', cf });
  expect(await sent({ request: {} }, (etcd) => etcd.get('a'))).toEqual({ url: '/kv/range' });
});

test('asks for a near session if it only carries watches, or if the caller says so', async () => {
  const near = { url: '/session?prefer=reads' };
  expect(await sent({}, (etcd) => etcd.watch().key('a').create())).toEqual({
    url: '/session?prefer=watches',
  });
  const get = (etcd: Etcd) => etcd.get('a');
  expect(await sent({ transport: 'session', prefer: 'reads' }, get)).toEqual(near);
  expect(await sent({ transport: 'session' }, get)).toEqual({ url: '/session' });
});
