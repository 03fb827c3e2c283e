import { expect, it } from 'vitest';
import { allowErrors } from '../support/error_logs.ts';
import { releaseOf } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';
import { withPrevious } from './release.ts';

/** The last release whose followers wait for the leader for only an election timeout. */
const earlier = await withPrevious(releaseOf, 'f9cd8e7');
const current = await releaseOf();

it('a follower removes a distant leader of that release', () => {
  allowErrors(/has been permanently removed/);
  let release = earlier;
  const options = { peerMs: 240, variables: { ALLOW_NONE_AUTHENTICATION: 'yes' } };
  const program = async (slow: SlowSite) => {
    const etcd = slow.site.client();
    await etcd.put('a').value('1');
    const [leader, , follower = ''] = await slow.roles(etcd);
    release = current;
    slow.site.object(follower).end();
    await slow.gapMs(8_000, () => etcd.put('a').value('2'));
    expect((await slow.roles(etcd))[0]).toBe(leader);
    const { leader: id } = await etcd.call('/v3/maintenance/status', {});
    const response = await slow.site.binding.fetch('http://etcd/v3/cluster/member/remove', {
      method: 'POST',
      body: JSON.stringify({ ID: `${id}` }),
      headers: { 'x-etcd-endpoint': follower, 'grpc-timeout': '15S' },
    });
    expect(await response.json()).toMatchObject({ members: [{}, {}] });
  };
  return SlowSite.run((globals) => release(globals), options, program);
});
