import { setTimeout as sleep } from 'node:timers/promises';

/** How much is done at once, and in a second. */
export interface Load {
  readonly perSecond: number;
  readonly clients: number;
}

/** What a load has measured, in seconds, as etcdctl computes it. */
export interface Measured {
  readonly perSecond: number;
  readonly slowest: number;
  readonly deviation: number;
  /** How often each error occurred. */
  readonly errors: ReadonlyMap<string, number>;
}

/** Calls a function at a steady rate. A late call does not make the next ones earlier. */
export async function runLoad(
  { perSecond, clients }: Load,
  durationMs: number,
  signal: AbortSignal,
  call: () => Promise<void>,
): Promise<Measured> {
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  const latencies: number[] = [];
  const errors = new Map<string, number>();
  let nextMs = startMs;
  const client = async (): Promise<void> => {
    for (;;) {
      const atMs = Math.max(nextMs, performance.now());
      if (atMs >= endMs || signal.aborted) return;
      nextMs = atMs + 1_000 / perSecond;
      const waitMs = atMs - performance.now();
      if (waitMs > 0) await sleep(waitMs, undefined, { signal }).catch(() => {});
      if (signal.aborted) return;
      const sentMs = performance.now();
      try {
        await call();
        latencies.push((performance.now() - sentMs) / 1_000);
      } catch (error) {
        const { message } = error as Error;
        errors.set(message, (errors.get(message) ?? 0) + 1);
      }
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  const seconds = (performance.now() - startMs) / 1_000;
  return { ...spread(latencies), perSecond: latencies.length / seconds, errors };
}

function spread(latencies: readonly number[]): Pick<Measured, 'slowest' | 'deviation'> {
  const count = Math.max(1, latencies.length);
  const mean = latencies.reduce((sum, each) => sum + each, 0) / count;
  const squares = latencies.reduce((sum, each) => sum + (each - mean) ** 2, 0);
  const slowest = latencies.reduce((most, each) => Math.max(most, each), 0);
  return { slowest, deviation: Math.sqrt(squares / count) };
}
