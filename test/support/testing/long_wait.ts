import { expect } from 'vitest';
import { Etcd } from '../../../src/client/index.ts';
import { FRONT_HEADER } from '../../../src/shared/api/member_port.ts';
import type { SlowSite } from './slow_site.ts';

const HEAD_MS_MAX = 300_000;
const HOLD_MS = 630_000;

/**
 * Lets a client wait for a lock that another holds for more than ten minutes. It is behind the Node
 * front, and its `fetch` gives up on a head as Node's does. @returns its requests for the lock
 */
export async function lockAfterTenMinutes(slow: SlowSite, Client = Etcd) {
  const { site } = slow;
  let requests = 0;
  const fetch = (url: string, init: RequestInit = {}) =>
    new Promise<Response>((resolve, reject) => {
      if (url.endsWith('/v3/lock/lock')) requests++;
      const late = new AbortController();
      const cancel = site.clock.after(HEAD_MS_MAX, () => {
        const cause = { message: 'Headers Timeout Error', code: 'UND_ERR_HEADERS_TIMEOUT' };
        reject(new TypeError('fetch failed', { cause }));
        late.abort();
      });
      const headers = { ...init.headers, [FRONT_HEADER]: '1' };
      const signal = AbortSignal.any([late.signal, ...(init.signal ? [init.signal] : [])]);
      void site.binding
        .fetch(url, { ...init, headers, signal })
        .then(resolve, reject)
        .finally(cancel);
    });
  const held = await site.client().lock('job').acquire();
  const waiting = site.client({ binding: { fetch } }, Client).lock('job').acquire();
  expect(await Promise.race([waiting, slow.sleep(HOLD_MS)])).toBeUndefined();
  await held.release();
  const releasedMs = Date.now();
  expect((await waiting).fencingToken).toBeGreaterThan(held.fencingToken);
  expect(Date.now() - releasedMs).toBeLessThan(1_000);
  return { requests };
}
