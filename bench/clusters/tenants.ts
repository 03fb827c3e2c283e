import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Etcd } from '../../src/client/index.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { inMiB, totalOf } from '../isolate/memory_meter.ts';
import { startIsolate } from '../isolate/shared_isolate.ts';
import type { TenantsOptions } from '../options.ts';
import { inParallel } from '../scale/http.ts';
import { patient } from '../size/limited_deployment.ts';
import { type Row, renderRows, whole } from '../table.ts';
import { nameOf, SECURED } from './named_cluster.ts';

/** A tenant may keep so much in caches, keys and unflushed changes: see config/memory.ts. */
const budgetBytes = 1.5 * 1024 * 1024;
/** The budgets do not divide an isolate, so the heap must not end the run before they do. */
const heapMiB = 2_048;
const txnPuts = 125;
const value = 'v'.repeat(100);
const heading = ['after', 'seconds', 'MiB in use', 'KiB more for each tenant'];

type Phase = (tenant: Etcd, keys: number) => Promise<unknown>;

const keyOf = (i: number) => `posts/${createHash('md5').update(`${i}`).digest('hex')}`;
const posts = (tenant: Etcd, prefix = '') => tenant.getAll().prefix(`posts/${prefix}`);

/** Each phase fills other caches, and leaves those of the earlier ones as they are. */
const phases: Record<string, Phase> = {
  async 'writes of random keys'(tenant, keys) {
    for (let at = 0; at < keys; at += txnPuts) {
      const length = Math.min(txnPuts, keys - at);
      const puts = Array.from({ length }, (_, i) => tenant.put(keyOf(at + i)).value(value));
      await tenant
        .txn()
        .then(...puts)
        .commit();
    }
  },
  async 'ten keys in each order'(tenant) {
    for (const target of ['Key', 'Version', 'Create', 'Mod', 'Value'] as const) {
      for (const order of ['Ascend', 'Descend'] as const) {
        const found = await posts(tenant).sort(target, order).limit(10).keys();
        assert(found.length === 10, `a sort by ${target} returns ten keys`);
      }
    }
  },
  // Unlike the order of all keys, that of a sixteenth is small enough to be kept.
  async 'the oldest key of each prefix'(tenant) {
    for (const digit of '0123456789abcdef') {
      await posts(tenant, digit).sort('Create', 'Ascend').limit(1).keys();
    }
  },
  async 'all pages'(tenant, keys) {
    let count = 0;
    let cursor: string | null = null;
    do {
      const page = await posts(tenant).limit(500).page(cursor);
      count += page.kvs.length;
      cursor = page.cursor;
    } while (cursor !== null);
    assert(count === keys, `the pages have ${keys} keys, not ${count}`);
  },
  async 'a deletion, and a read of the past'(tenant) {
    const { revision } = await tenant.delete().prefix('posts/0');
    const past = posts(tenant, '0').revision(revision - 1);
    assert((await past.keys()).length > 0, 'the past has the deleted keys');
  },
};

/**
 * Fills and reads named clusters that are awake together in one isolate.
 * @throws if they keep more than their budgets, or one is evicted
 */
export async function measureTenants(
  { tenants: count, keys }: TenantsOptions,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const variables = { ...SECURED, ETCD_INITIAL_CLUSTER: 'm1=do://m1' };
  const entry = readFileSync(new URL('../size/entry.mjs', import.meta.url), 'utf8');
  const { url, inspector, stop } = await startIsolate(signal, variables, entry, undefined, heapMiB);
  const auth = { username: 'root', password: SECURED.ETCD_ROOT_PASSWORD };
  const etcd = new Etcd({ endpoints: url, auth, ...patient });
  const usedBytes = async () => totalOf(await inspector.memory(true));
  const instances = async () =>
    ((await (await fetch(`${url}/bench/counters`)).json()) as { instances: number }).instances;
  /** An open response keeps an object in memory. */
  const wake = async (tenant: Etcd) => {
    await tenant.put('first', value);
    await tenant.watch().key('first').create();
  };
  try {
    // The compiled code belongs to no tenant.
    await wake(etcd);
    await wake(etcd.cluster('warm-up'));
    for (const phase of Object.values(phases)) await phase(etcd.cluster('warm-up'), keys);
    const rows: Row[] = [heading];
    const tenants = Array.from({ length: count }, (_, i) => etcd.cluster(nameOf(i)));
    const measure = async (name: string, phase: Phase, baseBytes: number) => {
      const seconds = await inParallel(count, 4, signal, (i) => phase(tenants[i] as Etcd, keys));
      const bytes = await usedBytes();
      const row = [name, whole(seconds), inMiB(bytes), whole((bytes - baseBytes) / count / 1024)];
      progress(row.join(' | '));
      rows.push(row);
      assert(bytes - baseBytes <= count * budgetBytes, `${name}: the tenants exceed their budgets`);
      return bytes;
    };
    const emptyBytes = await measure('the start', wake, await usedBytes());
    const started = await instances();
    for (const [name, phase] of Object.entries(phases)) await measure(name, phase, emptyBytes);
    assert((await instances()) === started, 'no tenant has lost its memory');
    return `${count} tenants with ${keys} keys each\n\n${renderRows(rows)}`;
  } finally {
    await etcd.close();
    await stop();
  }
}
