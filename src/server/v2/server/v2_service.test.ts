import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmRequestSchema,
  AlarmType,
} from '../../../shared/api/gen/rpc_pb.ts';
import { parseKeysRequest } from '../../../shared/api/v2/keys_request.ts';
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

it('refuses values during the alarm NOSPACE, but deletes', async () => {
  const member = new FakeMember();
  const service = new V2Service(member, new Map());
  const call = (method: 'PUT' | 'DELETE', form: string) =>
    service.call({ kind: 'keys', request: parseKeysRequest(method, '/a', '', form) }, null);
  await call('PUT', 'value=1');
  const alarm = { action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.NOSPACE };
  member.apply({ case: 'alarm', value: create(AlarmRequestSchema, alarm) });
  expect((await call('PUT', 'value=')).body).toMatch('database space exceeded');
  expect((await call('DELETE', '')).status).toBe(200);
});

it('refuses clients of a copy that is not complete', async () => {
  const member = new FakeMember();
  Object.assign(member.environment, { named: { isIncomplete: true } });
  const { status, body } = await new V2Service(member, new Map()).call({ kind: 'machines' }, null);
  expect([status, body]).toEqual([400, expect.stringMatching('not complete')]);
});
