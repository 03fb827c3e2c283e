import { beforeEach, describe, expect, it } from 'vitest';
import { FakeMembers, OK } from '../../../../test/support/gateway/fake_members.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import { must } from '../../../shared/lib/assert.ts';

const PUT = '{"key_utf8":"a","value_utf8":"b"}';

describe('text fields', () => {
  let members: FakeMembers;
  beforeEach(() => {
    members = new FakeMembers();
  });
  const lastBody = () => must(members.seen.at(-1), 'a call').body;

  it.each([
    ['/v3/kv/put', PUT, '{"key":"YQ==","value":"Yg=="}'],
    ['/v3/kv/put', '{"keyUtf8":"a","valueUtf8":"b"}', '{"key":"YQ==","value":"Yg=="}'],
    ['/v3/kv/range', '{"key_utf8":"a","prefix":true}', '{"key":"YQ==","range_end":"Yg=="}'],
    [
      '/v3/kv/txn',
      '{"compare":[{"key_utf8":"a","target":"VALUE","value_utf8":""}]}',
      '{"compare":[{"target":"VALUE","key":"YQ==","value":""}]}',
    ],
    [
      '/v3/watch',
      '{"create_request":{"key_utf8":"a"}} {"create_request":{"key":"Yg=="}}',
      '{"create_request":{"key":"YQ=="}}{"create_request":{"key":"Yg=="}}',
    ],
  ])('of %s reach members that do not know them as etcd’s fields', async (path, body, known) => {
    await members.post(path, body, { 'content-length': String(body.length) });
    expect(lastBody()).toBe(known);
  });

  it('reach members unchanged once all know them', async () => {
    members.behave('m1', () => ({ ...OK, featureLevel: FEATURE_LEVEL }));
    await members.post('/v3/kv/put', PUT);
    await members.post('/v3/kv/put', PUT);
    expect(lastBody()).toBe(PUT);
    members.behave('m1', () => ({ ...OK, featureLevel: 0 }));
    await members.post('/v3/kv/put', PUT);
    await members.post('/v3/kv/put', PUT);
    expect(lastBody()).not.toBe(PUT);
  });

  it('are rejected like by a member if they are invalid', async () => {
    const response = await members.post('/v3/kv/put', '{"key":"YQ==","key_utf8":"a"}');
    expect(response.status).toBe(400);
    expect(await response.json()).toMatchObject({
      code: 3,
      message: expect.stringMatching('key_utf8'),
    });
    expect(members.seen).toEqual([]);
  });

  it('are added to the response of a member that does not know them', async () => {
    const body = '{"kvs":[{"key":"YQ==","value":"Yg=="}]}';
    members.behave('m1', () => ({ ...OK, body }));
    expect(await (await members.post('/v3/kv/range?utf8=true')).json()).toEqual({
      kvs: [{ key: 'YQ==', key_utf8: 'a', value: 'Yg==', value_utf8: 'b' }],
    });
    expect(await (await members.post('/v3/kv/range')).text()).toBe(body);
  });
});
