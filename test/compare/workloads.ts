import type { Etcd, Lease } from '../../src/client/index.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import type { Client } from './release.ts';

/** What one call of a program works with. */
export interface Call {
  readonly etcd: Etcd;
  /** The exports of the release's client. */
  readonly client: Client;
  /** The key, lock or election of this call. The key exists, and has the value. */
  readonly key: string;
  /** A name that no other call has. */
  readonly id: string;
  readonly value: string;
  /** The limits of a wait for a lock or an election. */
  readonly patience: { readonly timeoutMs: number };
  sleep(ms: number): Promise<void>;
}

export interface Workload {
  /** One call of the program, which may be several of the client. It throws if it fails. */
  run(call: Call): PromiseLike<unknown>;
  /** Takes what the calls wait for. @returns its lease, whose holder then crashes */
  holds?(call: Call, ttlSeconds: number): Promise<Lease>;
  /** It reads ranges of the stored keys, so their number matters. */
  readonly ranges?: true;
  /** Its calls wait for each other, or defeat each other. */
  readonly competes?: true;
}

/** The prefixes of the keys that exist before the first call. */
export const STORED = 'items/';
export const KEYS = 'keys/';

const WORK_MS = 5;

const holdsLock = async ({ etcd, key }: Call, ttlSeconds: number) =>
  (await etcd.lock(`lock/${key}`).ttl(ttlSeconds).acquire()).lease;

/** The methods of the client, and the recipes of docs/guide. */
const workloads = {
  get: {
    run: async ({ etcd, key, value }) => assert((await etcd.get(key)) === value, 'the value'),
  },
  put: { run: ({ etcd, key, value }) => etcd.put(key, value) },
  'get-and-put': {
    run: async ({ etcd, key }) => etcd.put(key, (await etcd.get(key)) ?? ''),
  },
  'bounded-get': { run: ({ etcd, key }) => etcd.get(key).options({ maxStalenessMs: 5_000 }) },
  'compare-and-swap': {
    async run({ etcd, key, value }) {
      const revision = (await etcd.get(key).kv())?.modRevision ?? 0;
      const swap = etcd.if(key, 'Mod', '==', revision).then(etcd.put(key).value(value));
      await swap.else(etcd.get(key)).commit();
    },
  },
  'put-and-delete': {
    async run({ etcd, id, value }) {
      await etcd
        .txn()
        .then(...['a', 'b', 'c'].map((name) => etcd.put(`${id}/${name}`).value(value)))
        .commit();
      await etcd.delete().prefix(`${id}/`);
    },
  },
  update: {
    competes: true,
    run: ({ etcd, key, id, value }) => etcd.update(key, (kv) => `${kv?.version} ${id} ${value}`),
  },
  'token-bucket': {
    competes: true,
    // Most calls find the bucket of this second empty, and write nothing.
    run: ({ etcd, key }) =>
      etcd.update(`buckets/${key}`, (kv) => {
        const tokens = Math.max(kv?.number() ?? 0, 2 * Math.floor(Date.now() / 1_000));
        return tokens < 2 * Math.ceil(Date.now() / 1_000) ? tokens + 1 : undefined;
      }),
  },
  cart: {
    run: ({ etcd, key }) =>
      etcd.update(`carts/${key}`, (kv) => `${(kv?.number() ?? 0) + 1}`, { ttl: 3_600 }),
  },
  'rate-limit': {
    run: ({ etcd, key }) => etcd.increment(`rate/${key}`, 1, { ttl: 10, ensureTtl: true }),
  },
  order: {
    run: ({ etcd, key, id, value }) =>
      etcd
        .txn()
        .then(etcd.increment(`sold/${key}`, 1, { max: 10_000 }), etcd.put(id).value(value))
        .commit(),
  },
  session: {
    async run({ etcd, id, value }) {
      await etcd.put(id, value, { ttl: 900 });
      assert((await etcd.get(id)) === value, 'the session');
      await etcd.put(id).touch().ttl(20);
    },
  },
  flags: { run: ({ etcd }) => etcd.view(KEYS, { maxStalenessMs: 10_000 }) },
  'workers-kv': {
    async run({ etcd, client, id, value }) {
      const kv = new client.EtcdKV(etcd.namespace('kv/'));
      await kv.put(id, value, { expirationTtl: 3_600, metadata: { plan: 'pro' } });
      assert((await kv.get(id)) === value, 'the value');
      await kv.list({ limit: 10 });
    },
  },
  pages: {
    ranges: true,
    async run({ etcd }) {
      const { cursor } = await etcd.getAll().prefix(STORED).limit(20).page();
      await etcd.getAll().prefix(STORED).limit(20).page(cursor);
    },
  },
  count: { ranges: true, run: ({ etcd }) => etcd.getAll().prefix(STORED).count() },
  queue: {
    ranges: true,
    competes: true,
    async run({ etcd, id, value }) {
      await etcd.put(STORED + id, value);
      const [job] = await etcd.getAll().prefix(STORED).sort('Create', 'Ascend').limit(1).kvs();
      if (job) await etcd.delete().key(job.key);
    },
  },
  'due-work': {
    ranges: true,
    async run({ etcd }) {
      const { kvs } = await etcd.getAll().prefix(STORED).limit(10).page();
      const txn = etcd.txn();
      for (const { key, modRevision } of kvs) txn.and(key, 'Mod', '==', modRevision);
      await txn.then(...kvs.map(({ key }) => etcd.delete().key(key))).commit();
    },
  },
  lock: {
    competes: true,
    holds: holdsLock,
    run: ({ etcd, key, patience, sleep }) =>
      etcd.lock(`lock/${key}`).do(() => sleep(WORK_MS), patience),
  },
  'guarded-write': {
    holds: holdsLock,
    run: ({ etcd, key, value, patience }) =>
      etcd.lock(`lock/${key}`).do(async ({ held }) => {
        const { succeeded } = await etcd.txn().and(held).then(etcd.put(key).value(value)).commit();
        assert(succeeded, 'the lock is held');
      }, patience),
  },
  'try-lock': {
    holds: holdsLock,
    async run({ etcd, client, key }) {
      try {
        await (await etcd.lock(`lock/${key}`).tryAcquire()).release();
      } catch (error) {
        if (!(error instanceof client.EtcdLockHeldError)) throw error;
      }
    },
  },
  election: {
    async holds({ etcd, key }, ttlSeconds) {
      // A candidate is a key with a lease below the name of the election.
      const lease = etcd.lease(ttlSeconds);
      await lease.put(`election/${key}/${(await lease.grant()).toString(16)}`, 'crashed');
      return lease;
    },
    async run({ etcd, key, id, patience }) {
      const election = etcd.election(`election/${key}`, 10);
      const campaign = await election.campaign(id, patience);
      assert((await election.leader()).string() === id, 'the candidate leads');
      await campaign.resign();
    },
  },
  register: {
    async run({ etcd, id, value, sleep }) {
      const lease = etcd.lease(5);
      await lease.put(id, value);
      await sleep(2_000);
      await lease.revoke();
    },
  },
  presence: {
    async run({ etcd, id, sleep }) {
      const presence = await etcd.presence(id, 'here', { ttl: 10 });
      await sleep(2_000);
      await presence.leave();
    },
  },
  watch: {
    async run({ etcd, id, value }) {
      const watcher = await etcd.watch().key(id).create();
      try {
        await etcd.put(id, value);
        assert(!(await watcher[Symbol.asyncIterator]().next()).done, 'an event');
      } finally {
        watcher.cancel();
      }
    },
  },
} satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof workloads;
export const WORKLOADS: Readonly<Record<WorkloadName, Workload>> = workloads;
