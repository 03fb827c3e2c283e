import type { Etcd, Lease, Lock } from '../../src/client/index.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import type { Client } from './release.ts';
import { type Check, counts, leavesNone, type Results } from './results.ts';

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
  /** The numbers of keys below {@link STORED} and {@link KEYS} before the first call. */
  readonly stored: number;
  readonly keys: number;
  readonly results: Results;
  sleep(ms: number): Promise<void>;
}

export interface Workload {
  /**
   * One call of the program, which may be several of the client. It throws if it fails.
   * @returns false if it has rightly changed nothing
   */
  run(call: Call): PromiseLike<unknown>;
  /** Checks the store after all calls. Without it, the calls check their own results. */
  readonly check?: Check;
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

async function holdsLock({ etcd, key, results }: Call, ttlSeconds: number): Promise<Lease> {
  const untilMs = Date.now() + 1_000 * ttlSeconds;
  const lock = await etcd.lock(`lock/${key}`).ttl(ttlSeconds).acquire();
  results.acquired(key, lock.fencingToken, () => Date.now() < untilMs);
  return lock.lease;
}

/** Works for a moment as the only holder of a lock or a leadership. */
async function workAlone(call: Call, lock: Pick<Lock, 'fencingToken' | 'signal'>): Promise<void> {
  let isWorking = true;
  call.results.acquired(call.key, lock.fencingToken, () => isWorking && !lock.signal.aborted);
  await call.sleep(WORK_MS);
  isWorking = false;
}

const reads = (read: (call: Call) => PromiseLike<string | null | undefined>): Workload => ({
  run: async (call) =>
    call.results.expect((await read(call)) === call.value, 'a read has the value'),
});

const countsWrites = counts('', (kv) => kv.version - 1);
const sums = (prefix: string) => counts(prefix, (kv) => kv.number());
/** Each second has two tokens, and they are numbered. */
const nextToken = (last: number) => {
  const tokens = Math.max(last, 2 * Math.floor(Date.now() / 1_000));
  return tokens < 2 * Math.ceil(Date.now() / 1_000) ? tokens + 1 : undefined;
};

const SEATS = 30;
/** A caller that loses so often in a row does not get its share of the key. */
const LOSSES_MAX = 20;

/** The usual loop of an etcd client. After a loss it reads again, by a call or by `else`. */
const retryLoop = (hasElse: boolean): Workload => ({
  check: countsWrites,
  async run({ etcd, key, value, results }) {
    let known: number | undefined;
    for (let losses = 0; ; losses++) {
      assert(losses < LOSSES_MAX, 'each caller gets its share of the swaps');
      const revision: number = known ?? (await etcd.get(key).kv())?.modRevision ?? 0;
      const swap = etcd.if(key, 'Mod', '==', revision).then(etcd.put(key).value(value));
      const reply = await (hasElse ? swap.else(etcd.get(key)) : swap).commit();
      if (reply.succeeded) return results.once(`a swap of ${key} at ${revision}`);
      const [read] = reply.results;
      known = read?.type === 'range' ? read.kvs[0]?.modRevision : undefined;
      results.expect(!hasElse || (known ?? 0) > revision, 'else reads the newer version');
    }
  },
});

/** The methods of the client, and the recipes of docs/guide. */
const workloads = {
  get: reads(({ etcd, key }) => etcd.get(key)),
  put: { check: countsWrites, run: ({ etcd, key, value }) => etcd.put(key, value) },
  'get-and-put': {
    check: countsWrites,
    run: async ({ etcd, key }) => etcd.put(key, (await etcd.get(key)) ?? ''),
  },
  'bounded-get': reads(({ etcd, key }) => etcd.get(key).options({ maxStalenessMs: 5_000 })),
  'reading-transaction': reads(async ({ etcd, key }) => {
    const txn = etcd.txn().then(etcd.get(key), etcd.getAll().prefix(STORED).limit(5));
    const [first] = (await txn.commit()).results;
    return first?.type === 'range' ? first.kvs[0]?.string() : null;
  }),
  'compare-and-swap': {
    check: countsWrites,
    async run({ etcd, key, value, results }) {
      const revision = (await etcd.get(key).kv())?.modRevision ?? 0;
      const swap = etcd.if(key, 'Mod', '==', revision).then(etcd.put(key).value(value));
      const { succeeded } = await swap.else(etcd.get(key)).commit();
      if (succeeded) results.once(`a swap of ${key} at ${revision}`);
      return succeeded;
    },
  },
  'put-and-delete': {
    async run({ etcd, id, value, results }) {
      await etcd
        .txn()
        .then(...['a', 'b', 'c'].map((name) => etcd.put(`${id}/${name}`).value(value)))
        .commit();
      const { deleted } = await etcd.delete().prefix(`${id}/`);
      results.expect(deleted === 3, 'a deletion finds its three keys');
    },
  },
  update: {
    competes: true,
    check: counts('', (kv) => Number.parseInt(kv.string(), 10) || 0),
    run: ({ etcd, key, id, value }) =>
      etcd.update(
        key,
        (kv) => `${(Number.parseInt(kv?.string() ?? '', 10) || 0) + 1} ${id} ${value}`,
      ),
  },
  'token-bucket': {
    competes: true,
    check: counts('buckets/', (kv) => kv.version),
    // Most calls find the bucket of this second empty, and write nothing.
    async run({ etcd, key, results }) {
      let token: number | undefined;
      await etcd.update(`buckets/${key}`, (kv) => {
        token = nextToken(kv?.number() ?? 0);
        return token;
      });
      if (token) results.once(`the token ${token} of ${key}`);
      return token !== undefined;
    },
  },
  cart: {
    check: sums('carts/'),
    run: ({ etcd, key }) =>
      etcd.update(`carts/${key}`, (kv) => `${(kv?.number() ?? 0) + 1}`, { ttl: 3_600 }),
  },
  'rate-limit': {
    async run({ etcd, key, results }) {
      const { value } = await etcd.increment(`rate/${key}`, 1, { ttl: 10, ensureTtl: true });
      results.expect(value >= 1 && value <= results.begun(key), 'a call counts once');
    },
  },
  order: {
    check: sums('sold/'),
    run: ({ etcd, key, id, value }) =>
      etcd
        .txn()
        .then(etcd.increment(`sold/${key}`, 1, { max: 10_000 }), etcd.put(id).value(value))
        .commit(),
  },
  session: {
    check: leavesNone('id'),
    async run({ etcd, id, value, results }) {
      await etcd.put(id, value, { ttl: 900 });
      results.expect((await etcd.get(id)) === value, 'a session has its value');
      await etcd.put(id).touch().ttl(20);
    },
  },
  flags: {
    async run({ etcd, key, keys, value, results }) {
      const view = await etcd.view(KEYS, { maxStalenessMs: 10_000 });
      const flag = view.get(key.slice(KEYS.length))?.string();
      results.expect(view.size === keys && flag === value, 'a view has all flags');
    },
  },
  'workers-kv': {
    async run({ etcd, client, id, value, results }) {
      const kv = new client.EtcdKV(etcd.namespace('kv/'));
      await kv.put(id, value, { expirationTtl: 3_600, metadata: { plan: 'pro' } });
      results.expect((await kv.get(id)) === value, 'a read has the value');
      const { keys } = await kv.list<{ plan: string }>({ limit: 10 });
      results.expect(keys[0]?.metadata?.plan === 'pro', 'a list has the metadata');
    },
  },
  'kv-get': reads(({ etcd, client, key }) => new client.EtcdKV(etcd).get(key)),
  'kv-delete': {
    check: leavesNone('key'),
    run: ({ etcd, client, key }) => new client.EtcdKV(etcd).delete(key),
  },
  pages: {
    ranges: true,
    async run({ etcd, stored, results }) {
      const first = await etcd.getAll().prefix(STORED).limit(20).page();
      const second = await etcd.getAll().prefix(STORED).limit(20).page(first.cursor);
      const { size } = new Set([...first.kvs, ...second.kvs].map(({ key }) => key));
      results.expect(size === Math.min(stored, 40), 'two pages are full and do not overlap');
    },
  },
  count: {
    ranges: true,
    run: async ({ etcd, stored, results }) =>
      results.expect((await etcd.getAll().prefix(STORED).count()) === stored, 'all keys count'),
  },
  queue: {
    ranges: true,
    competes: true,
    async run({ etcd, id, value, results }) {
      await etcd.put(STORED + id, value);
      const [job] = await etcd.getAll().prefix(STORED).sort('Create', 'Ascend').limit(1).kvs();
      results.expect(job !== undefined, 'the queue has a job for each call that has added one');
      if (job && (await etcd.delete().key(job.key)).deleted) results.once(`the job ${job.key}`);
    },
  },
  'due-work': {
    ranges: true,
    async run({ etcd, results }) {
      const { kvs } = await etcd.getAll().prefix(STORED).limit(10).page();
      const txn = etcd.txn();
      for (const { key, modRevision } of kvs) txn.and(key, 'Mod', '==', modRevision);
      const deletions = kvs.map(({ key }) => etcd.delete().key(key));
      const { succeeded } = await txn.then(...deletions).commit();
      if (succeeded) for (const { key } of kvs) results.once(`the job ${key}`);
    },
  },
  lock: {
    competes: true,
    holds: holdsLock,
    run: (call) =>
      call.etcd.lock(`lock/${call.key}`).do((lock) => workAlone(call, lock), call.patience),
  },
  'guarded-write': {
    holds: holdsLock,
    check: countsWrites,
    run: ({ etcd, key, value, patience }) =>
      etcd.lock(`lock/${key}`).do(async ({ held }) => {
        const { succeeded } = await etcd.txn().and(held).then(etcd.put(key).value(value)).commit();
        assert(succeeded, 'the lock is held');
      }, patience),
  },
  'try-lock': {
    holds: holdsLock,
    async run(call) {
      try {
        const lock = await call.etcd.lock(`lock/${call.key}`).tryAcquire();
        await workAlone(call, lock);
        await lock.release();
      } catch (error) {
        if (!(error instanceof call.client.EtcdLockHeldError)) throw error;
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
    async run(call) {
      const { etcd, key, id, patience, results } = call;
      const election = etcd.election(`election/${key}`, 10);
      const campaign = await election.campaign(id, patience);
      await workAlone(call, campaign);
      const leads = (await election.leader()).string() === id;
      results.expect(
        leads || campaign.signal.aborted,
        'the winner leads, or knows that it may not',
      );
      assert(leads, 'the candidate leads');
      await campaign.resign();
    },
  },
  register: {
    check: leavesNone('id'),
    async run({ etcd, id, value, sleep, results }) {
      const lease = etcd.lease(5);
      await lease.put(id, value);
      await sleep(2_000);
      const isThere = (await etcd.get(id)) === value;
      results.expect(isThere || lease.signal.aborted, 'a key lasts as long as its lease');
      await lease.revoke();
    },
  },
  presence: {
    check: leavesNone('id'),
    async run({ etcd, id, sleep }) {
      const presence = await etcd.presence(id, 'here', { ttl: 10 });
      await sleep(2_000);
      await presence.leave();
    },
  },
  watch: {
    async run({ etcd, id, value, results }) {
      const watcher = await etcd.watch().key(id).create();
      try {
        const { revision } = await etcd.put(id, value);
        const { value: event } = await watcher[Symbol.asyncIterator]().next();
        const isRight = !!event && event.revision === revision && event.kv.string() === value;
        results.expect(isRight, 'a watch gets the event of the put');
      } finally {
        watcher.cancel();
      }
    },
  },
  'retry-loop': retryLoop(false),
  'retry-loop-with-else': retryLoop(true),
  sale: {
    competes: true,
    check: sums('seats/'),
    async run({ etcd, key, results }) {
      let seat = 0;
      await etcd.update(`seats/${key}`, (kv) => {
        seat = (kv?.number() ?? 0) + 1;
        return seat <= SEATS ? seat : undefined;
      });
      if (seat <= SEATS) results.once(`the seat ${seat} of ${key}`);
      return seat <= SEATS;
    },
  },
} satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof workloads;
export const WORKLOADS: Readonly<Record<WorkloadName, Workload>> = workloads;
