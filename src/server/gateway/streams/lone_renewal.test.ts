import { describe, expect, it } from 'vitest';
import { FakeMembers, OK, platformError } from '../../../../test/support/gateway/fake_members.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError, encodeStreamError } from '../../../shared/api/errors/error_body.ts';

const PATH = '/v3/lease/keepalive';

async function renew(members: FakeMembers, body = '{"ID":"7"}', headers = {}) {
  const response = await members.post(PATH, body, {
    'content-length': `${body.length}`,
    ...headers,
  });
  const areStreams = members.seen.map(({ delivery }) => delivery === 'stream');
  return { status: response.status, body: await response.text(), areStreams };
}

describe('a lone keepalive', () => {
  it('is a call, with the response of a stream', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, body: '{"TTL":"9"}' }));
    const body = '{"result":{"TTL":"9"}}\n';
    expect(await renew(members)).toEqual({ status: 200, body, areStreams: [false] });
  });

  it('has the errors of a stream', async () => {
    const members = new FakeMembers();
    const error = new EtcdError(Code.permissionDenied, 'etcdserver: permission denied');
    members.behave('m1', () => ({ ...OK, ...encodeError(error) }));
    expect(await renew(members)).toEqual({ ...encodeStreamError(error), areStreams: [false] });
  });

  it('goes to another member if its call is lost', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.'));
    expect([(await renew(members)).status, members.asked]).toEqual([200, ['m1', 'm2']]);
  });

  it('becomes a stream at a member of an earlier release', async () => {
    const members = new FakeMembers();
    const refusal = encodeError(new EtcdError(Code.unimplemented, `${PATH} is not served yet`));
    members.behave('m1', () => (members.seen.length > 1 ? OK : { ...OK, ...refusal }));
    expect(await renew(members)).toMatchObject({ status: 200, areStreams: [false, true] });
  });

  it.each([
    ['{"ID":"7"}{"ID":"8"}', {}],
    ['{"ID":"9223372036854775808"}', {}],
    ['{"id":"7"}', {}],
    ['{"ID":"7"}', { 'grpc-metadata-hasleader': 'true' }],
  ])('is not assumed for %s with %o', async (body, headers) => {
    expect((await renew(new FakeMembers(), body, headers)).areStreams).toEqual([true]);
  });
});
