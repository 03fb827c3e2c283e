import { describe, expect, it } from 'vitest';
import { FRONT_HEADER } from '../../src/shared/api/member_port.ts';
import { lockAfterTenMinutes } from '../support/testing/long_wait.ts';
import { post, statusOf } from '../support/testing/passwords.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { run } from '../support/testing/stalls.ts';

/** As in etcd, the status of a lock or a campaign is its outcome, wherever that is possible. */

const BEHIND_FRONT = { [FRONT_HEADER]: '1' };

describe.each(['/v3/lock/lock', '/v3/election/campaign'])('a waiter at %s', (path) => {
  /** The lease 1 holds, and 2 waits for ten minutes. @param ended the lease that then ends */
  async function wait(slow: SlowSite, headers: Record<string, string>, ended = 1) {
    const { site } = slow;
    for (const ID of [1, 2]) await statusOf(site, '/v3/lease/grant', '', { ID, TTL: 3_600 });
    await statusOf(site, path, '', { name_utf8: 'job', lease: 1 });
    const waiting = post(site, path, '', { name_utf8: 'job', lease: 2 }, headers);
    const body = waiting.then((response) => response.text());
    const isEarly = await Promise.race([waiting.then(() => true), slow.sleep(600_000)]);
    for (const ID of new Set([ended, 1])) await statusOf(site, '/v3/lease/revoke', '', { ID });
    return { isEarly: isEarly === true, status: (await waiting).status, body: await body };
  }

  it('gets its status with the result', () =>
    run({}, async (slow) => {
      const body = expect.stringMatching(/^\{"header".*\}$/);
      expect(await wait(slow, BEHIND_FRONT)).toEqual({ isEarly: false, status: 200, body });
    }));

  it('gets the status of its error', () =>
    run({}, async (slow) => {
      const { isEarly, status, body } = await wait(slow, BEHIND_FRONT, 2);
      expect([isEarly, JSON.parse(body).error]).toEqual([false, expect.any(String)]);
      expect(status).toBeGreaterThanOrEqual(400);
    }));

  it.each([
    ['asks for heartbeats', { ...BEHIND_FRONT, accept: 'application/json; heartbeats=true' }],
    ['could leave unnoticed', {}],
  ])('gets an early status if it %s', (_, headers) =>
    run({}, async (slow) => {
      const body = expect.stringMatching(/^\n+\{"header"/);
      expect(await wait(slow, headers)).toEqual({ isEarly: true, status: 200, body });
    }),
  );
});

it("the client keeps its place for ten minutes, although Node's fetch waits only five", () =>
  run({}, async (slow) => expect(await lockAfterTenMinutes(slow)).toEqual({ requests: 1 })));
