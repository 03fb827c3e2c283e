import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '../scale/http.ts';
import type { Target } from './target.ts';

/** Nearly all sessions that a member accepts. */
const watchers = 4_000;
const patienceMs = 90_000;

/**
 * Opens watches, each on a connection of its own.
 * @returns a function that deploys, and writes the key. A watcher is served when it sees that.
 */
export async function watchAll(target: Target, signal: AbortSignal) {
  const seen: Promise<unknown>[] = [];
  let served = 0;
  await inParallel(watchers, 32, signal, async () => {
    const watcher = await target.visitor().watch().key('page').signal(target.stopped).create();
    const event = watcher[Symbol.asyncIterator]().next();
    seen.push(event.then(() => served++, String));
  });
  return async () => {
    const startMs = performance.now();
    await target.deploy();
    await target.bystander.put('page', '', { timeoutMs: patienceMs });
    const returned = Promise.race([Promise.all(seen), sleep(patienceMs)]).then(() => {
      return { sent: watchers, served, open: [], seconds: (performance.now() - startMs) / 1_000 };
    });
    return { returned };
  };
}
