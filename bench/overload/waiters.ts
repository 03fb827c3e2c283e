import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../../src/shared/lib/assert.ts';
import { fixed, type Row, whole } from '../table.ts';
import type { Target } from './target.ts';

/** No keepalive is due during a run. */
const ttlSeconds = 3_600;
const timeoutMs = 90_000;
const warmUpWaiters = 200;

export const waitersHeading = ['served', 'seconds', 'CPU ms for each', 'peak MiB'];

/** So many visitors ask for one lock at once. */
export async function crowd(target: Target, waiters: number): Promise<Row> {
  await serve(target, Math.min(waiters, warmUpWaiters));
  const [startMs, cpuMs] = [performance.now(), target.cpuMs()];
  const served = await serve(target, waiters);
  return [
    whole(served),
    fixed((performance.now() - startMs) / 1_000, 1),
    fixed((target.cpuMs() - cpuMs) / waiters, 1),
    target.peakMiB?.() ?? '-',
  ];
}

/** The first holder waits until all have joined, so that the queue reaches its full length. */
async function serve(target: Target, length: number): Promise<number> {
  const tokens: number[] = [];
  const endMs = performance.now() + timeoutMs;
  const queued = () =>
    target.bystander
      .getAll()
      .prefix('sale/')
      .count()
      .catch(() => 0);
  const hold = async ({ fencingToken }: { readonly fencingToken: number }) => {
    // With hundreds of calls waiting, etcd 3.4's gateway may not answer the count.
    if (tokens.push(fencingToken) > 1 || target.isRival) return;
    while (performance.now() < endMs && (await queued()) < length) await sleep(length / 4);
  };
  const visit = () => target.visitor().lock('sale').ttl(ttlSeconds).do(hold, { timeoutMs });
  await Promise.allSettled(Array.from({ length }, visit));
  assert(
    tokens.every((token, i) => token > (tokens[i - 1] ?? 0)),
    'fencing tokens must rise',
  );
  return tokens.length;
}
