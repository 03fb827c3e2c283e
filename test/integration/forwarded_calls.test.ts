import { describe, expect, it } from 'vitest';
import { Code, ERRORS } from '../../src/shared/api/errors/error.ts';
import { requestTimeoutMs } from '../../src/shared/config.ts';
import { allowErrors } from '../support/error_logs.ts';
import { releaseOf, THIS_CHECKOUT } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

const ELECTION_MS = 1_000;
const release = await releaseOf(THIS_CHECKOUT);

/** A cluster whose members are awake, and a way to call its last follower. */
async function setUp(slow: SlowSite) {
  allowErrors(/has been permanently removed/);
  const etcd = slow.site.client();
  await etcd.put('a').value('1');
  await slow.gapMs(6_000, () => etcd.put('a').value('2'));
  const [leader = '', other = '', follower = ''] = await slow.roles(etcd);
  const { members } = await etcd.call('/v3/cluster/member/list', {});
  const idOf = (member: string) => `${members.find(({ name }) => name === member)?.ID}`;
  const call = async (path: string, request: object, timeout?: string) => {
    const headers = { 'x-etcd-endpoint': follower, ...(timeout && { 'grpc-timeout': timeout }) };
    const init = { method: 'POST', body: JSON.stringify(request), headers };
    const startMs = Date.now();
    const response = await slow.site.binding.fetch(`http://etcd/v3/${path}`, init);
    return { ...((await response.json()) as object), ms: Date.now() - startMs };
  };
  return { etcd, leader, other, idOf, call };
}

const options = { variables: { ALLOW_NONE_AUTHENTICATION: 'yes' } };

describe('a call that a follower forwards to the leader', () => {
  it.for(['15S', undefined])('removes a distant leader, with the timeout %s', (timeout) =>
    SlowSite.run(release, { ...options, peerMs: 240 }, async (slow) => {
      const { leader, idOf, call } = await setUp(slow);
      const reply = await call('cluster/member/remove', { ID: idOf(leader) }, timeout);
      expect(reply).toMatchObject({ members: [{}, {}] });
      expect(reply.ms).toBeGreaterThan(ELECTION_MS);
    }),
  );

  it.for([
    ['3S', 3_000, ERRORS.deadlineExceeded],
    [undefined, requestTimeoutMs(ELECTION_MS), ERRORS.timeout],
  ] as const)('ends with its timeout of %s if the leader stalls', ([timeout, ms, error]) =>
    SlowSite.run(release, options, async (slow) => {
      const { leader, other, idOf, call } = await setUp(slow);
      slow.stall(leader, 30_000);
      const reply = await call('cluster/member/remove', { ID: idOf(other) }, timeout);
      expect(reply).toMatchObject({ code: error[0], message: error[1] });
      expect(reply.ms).toBeGreaterThanOrEqual(ms);
      expect(reply.ms).toBeLessThan(ms + ELECTION_MS);
    }),
  );

  it('reports a lost connection as such, and not as the end of its time', () =>
    SlowSite.run(release, options, async (slow) => {
      const { leader, other, idOf, call } = await setUp(slow);
      slow.cutOff(leader);
      expect(await call('cluster/member/remove', { ID: idOf(other) }, '15S')).toMatchObject({
        code: Code.unavailable,
        message: ERRORS.timeoutDueToConnectionLost[1],
      });
    }));
});
