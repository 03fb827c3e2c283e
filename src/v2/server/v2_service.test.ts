import { expect, it } from 'vitest';
import { parseKeysRequest } from '../../api/v2/keys_request.ts';
import { FakeMember } from '../../member/testing/fake_member.ts';
import { V2Service } from './v2_service.ts';

it('refuses requests above the limit of the cluster, also those that wait', async () => {
  const service = new V2Service(new FakeMember({ requestsPerSecondMax: 2 }), new Map());
  const put = parseKeysRequest('PUT', '/a', '', 'value=1');
  const get = parseKeysRequest('GET', '/a', 'wait=true', '');
  if ('errorCode' in get) throw new Error(get.cause);
  const call = () => service.call({ kind: 'keys', request: put }, null);
  expect((await call()).status).toBe(201);
  expect((await call()).status).toBe(200);
  const refused = await call();
  expect(refused.status).toBe(429);
  expect(JSON.parse(refused.body)).toMatchObject({
    errorCode: 300,
    message: 'Raft Internal Error',
    cause: 'edgetcd: too many requests for this cluster: its limit is 2 per second',
  });
  const waiting = service.wait(JSON.stringify({ request: get, credentials: null }), () => ({}));
  const response = await waiting.takeResponse();
  expect([response.status, await response.text()]).toEqual([429, refused.body]);
});
