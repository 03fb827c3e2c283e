import { expect, it } from 'vitest';
import type { Call } from '../../../shared/api/auth/admission.ts';
import { KeyCopy, LEAST_KEY } from './key_copy.ts';

const SOURCE = { name: 'old', clusterId: '7', revision: '9', members: ['m1'] };
const LIMITS = { txnOpsMax: 100, requestBytesMax: 1_000_000 };
/** The calls of one invocation on the platform's Free plan. */
const CALLS_MAX = 1_000;

const reply = (body: object) => ({
  status: 200,
  body: JSON.stringify(body),
  leader: null,
  retry: false,
});

/** A cluster whose keys each have a lease, and one that records what it gets. */
function clusters(count: number, cluster_id = SOURCE.clusterId) {
  const kvs = Array.from({ length: count }, (_, i) => ({
    key: btoa(String(i).padStart(4, '0')),
    value: '',
    lease: String(i + 1),
  }));
  const seen = { calls: 0, puts: [] as object[] };
  const from: Call = async (path, body) => {
    seen.calls++;
    if (path === '/v3/lease/timetolive') return reply({ TTL: '5' });
    if (path === '/v3/kv/txn') {
      return reply({ responses: JSON.parse(body).success.map(() => ({ response_range: {} })) });
    }
    const { key, limit } = JSON.parse(body) as { key: string; limit: number };
    const left = kvs.filter((kv) => atob(kv.key) >= atob(key));
    return reply({ header: { cluster_id }, kvs: left.slice(0, limit), more: left.length > limit });
  };
  const to: Call = async (_path, body) => {
    const { success = [] } = JSON.parse(body) as { success?: { request_put: object }[] };
    expect(success.length).toBeLessThanOrEqual(LIMITS.txnOpsMax);
    seen.puts.push(...success.map(({ request_put }) => request_put));
    return reply({});
  };
  return { kvs, seen, step: (start: string) => new KeyCopy(SOURCE, from, to, LIMITS).run(start) };
}

it('copies each key once, in steps that fit into an invocation', async () => {
  const { kvs, seen, step } = clusters(2 * CALLS_MAX);
  for (let start: string | null = LEAST_KEY; start !== null; seen.calls = 0) {
    start = await step(start);
    expect(seen.calls).toBeLessThan(CALLS_MAX);
  }
  expect(seen.puts).toEqual(kvs);
});

it('takes no keys from a new cluster that has the name of the source', async () => {
  const { seen, step } = clusters(1, '8');
  await expect(step(LEAST_KEY)).rejects.toThrow('old is another cluster now');
  expect(seen.puts).toEqual([]);
});
