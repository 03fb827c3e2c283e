import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Etcd } from '../../src/client/index.ts';
import { collection, records } from '../../src/client/records/index.ts';
import { KV } from '../kv_prices.ts';

export const SESSION_SECONDS = 3_600;
const LIMIT_SECONDS = 60;

/** The methods of the hand-written object. */
export type Step =
  | readonly [method: 'get' | 'createOrder' | 'deleteOrder', key: string]
  | readonly [method: 'put', key: string, value: string, ttl?: number]
  | readonly [method: 'increment', key: string, ttl: number];

/** The calls of the app in its request of this number, with each of the three stores. */
export interface Load {
  edgetcd(etcd: Etcd, i: number): PromiseLike<unknown>;
  object(i: number): Step;
  readonly kvDollars: number;
}

const orders = collection<{ customer: string; total: number }>('orders')
  .index('customer', (order) => order.customer)
  .index('total', (order) => order.total);

/** Distinct, and in no order. */
const idOf = (i: number) => (Math.imul(i + 1, 0x9e37_79b1) >>> 0).toString(16);
const textOf = (i: number) => idOf(i).padEnd(50 + ((37 * i) % 300), 'x');

function put(keyOf: (i: number) => string, expirationTtl?: number, metadata?: object): Load {
  const options = { ...(expirationTtl && { expirationTtl }), ...(metadata && { metadata }) };
  return {
    edgetcd: (etcd, i) => new EtcdKV(etcd).put(keyOf(i), textOf(i), options),
    object: (i) => ['put', keyOf(i), JSON.stringify([textOf(i), metadata]), expirationTtl ?? 0],
    kvDollars: KV.write,
  };
}

function limit(keyOf: (i: number) => string): Load {
  return {
    edgetcd: (etcd, i) => etcd.increment(keyOf(i), 1, { ttl: LIMIT_SECONDS, ensureTtl: true }),
    object: (i) => ['increment', keyOf(i), LIMIT_SECONDS],
    kvDollars: KV.read + KV.write,
  };
}

const sessionOf = (i: number) => `session/${idOf(i)}`;

/** They run in this order, on one store. */
export const LOADS = {
  'a new key': put((i) => `key/${idOf(i)}`),
  'a change of one key': put(() => 'key'),
  'a rate limit on one key': limit(() => 'rate'),
  'a rate limit on a new key': limit((i) => `rate/${idOf(i)}`),
  'a renewed session': put((i) => sessionOf(i % 5), SESSION_SECONDS),
  'a new session': put(sessionOf, SESSION_SECONDS),
  'a new session with metadata': put(sessionOf, SESSION_SECONDS, { user: 1 }),
  'a read of a session': {
    edgetcd: (etcd, i) => new EtcdKV(etcd).get(sessionOf(i)),
    object: (i) => ['get', sessionOf(i)],
    kvDollars: KV.read,
  },
  'a new record with two indexes': {
    edgetcd: (etcd, i) => records(etcd).create(orders, idOf(i), { customer: idOf(-i), total: i }),
    object: (i) => ['createOrder', idOf(i)],
    kvDollars: 3 * KV.write,
  },
  'the deletion of that record': {
    edgetcd: (etcd, i) => records(etcd).delete(orders, idOf(i)),
    object: (i) => ['deleteOrder', idOf(i)],
    kvDollars: KV.read + 3 * KV.write,
  },
} satisfies Record<string, Load>;

export type LoadName = keyof typeof LOADS;

/** A request of the benchmark to its app. Without a load, the app compacts its store. */
export interface Visit {
  readonly load?: LoadName;
  readonly i: number;
}
