import { expect, it } from 'vitest';
import { loadRelease } from '../compare/release.ts';
import { lockAfterTenMinutes } from '../support/testing/long_wait.ts';
import { run } from '../support/testing/stalls.ts';

/** These clients ask for no heartbeats at a lock, and queue again when `fetch` gives up. */
it.each([
  ['0.8.0', 'f413e47'],
  ['0.9.0', '7df9c5f'],
])('a client of %s gets its lock after ten minutes', async (_, commit) => {
  const { client } = await loadRelease(commit);
  await run({}, async (slow) => {
    expect(await lockAfterTenMinutes(slow, client.Etcd)).toEqual({ requests: 3 });
  });
});
