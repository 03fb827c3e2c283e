import { readdirSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../../src/shared/lib/assert.ts';

const pollMs = 1_000;
/** The runtime evicts an object after ten idle seconds. Before that, its member falls asleep. */
const evictedMs = 25_000;
const patienceMs = 180_000;

/**
 * Waits until the runtime has evicted all objects of a process. It then has their databases closed.
 * On systems without /proc it only waits for long enough.
 */
export async function untilAsleep(pid: number | null, signal: AbortSignal): Promise<void> {
  const deadlineMs = performance.now() + patienceMs;
  while (openDatabases(pid) !== 0) {
    if (openDatabases(pid) === null) return sleep(evictedMs, undefined, { signal });
    assert(performance.now() < deadlineMs, `all clusters sleep within ${patienceMs / 1_000} s`);
    await sleep(pollMs, undefined, { signal });
  }
}

/** The databases of objects that a process has open; null if that is unknown. */
function openDatabases(pid: number | null): number | null {
  try {
    const directory = `/proc/${pid}/fd`;
    const paths = readdirSync(directory).map((fd) => pathOf(`${directory}/${fd}`));
    // The runtime itself keeps one, for the alarms of all objects.
    return paths.filter((path) => /(?<!\/metadata)\.sqlite$/.test(path)).length;
  } catch {
    return null;
  }
}

/** Empty for a file that was closed meanwhile. */
function pathOf(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return '';
  }
}
