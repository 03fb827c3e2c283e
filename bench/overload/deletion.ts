import { setTimeout as sleep } from 'node:timers/promises';
import { fixed, type Row, whole } from '../table.ts';
import { fill } from './loads.ts';
import type { Target } from './target.ts';

const patient = { timeoutMs: 600_000 };

export const deletionHeading = ['seconds', 'slowest get, ms', 'slowest keepalive, ms', 'peak MiB'];

/** Deletes so many keys in one request, while another client reads a key and renews a lease. */
export async function deletion(target: Target, keys: number, signal: AbortSignal): Promise<Row> {
  const { bystander } = target;
  await fill(target, 'k/', keys, signal);
  const lease = bystander.lease(600, { keepalive: false });
  await lease.put('other', '');
  let isOver = false;
  const slowestMs = async (call: () => PromiseLike<unknown>) => {
    let ms = 0;
    for (; !isOver; await sleep(50)) {
      const startMs = performance.now();
      await call();
      ms = Math.max(ms, performance.now() - startMs);
    }
    return whole(ms);
  };
  const remove = async () => {
    const startMs = performance.now();
    try {
      await target.visitor().delete().prefix('k/').options(patient);
    } finally {
      isOver = true;
    }
    return fixed((performance.now() - startMs) / 1_000, 1);
  };
  const cells = await Promise.all([
    remove(),
    slowestMs(() => bystander.get('other').options(patient)),
    slowestMs(() => lease.keepaliveOnce(patient)),
  ]);
  return [...cells, target.peakMiB?.() ?? '-'];
}
