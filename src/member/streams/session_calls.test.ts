import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { PutRequestSchema } from '../../api/gen/rpc_pb.ts';
import { methodOf } from '../../api/methods.ts';
import { encodeBinary } from '../../api/protobuf/protobuf.ts';
import { must } from '../../lib/assert.ts';
import { utf8 } from '../../lib/bytes.ts';
import type { EtcdServer } from '../server/etcd_server.ts';
import { settled } from '../testing/fake_environment.ts';
import { ANYBODY, StreamingMember } from './fake_service.ts';
import { UnaryCalls } from './session_calls.ts';

it('refuses calls above the limit of the cluster, without an effect', async () => {
  const member = new StreamingMember({ requestsPerSecondMax: 2 });
  const calls = new UnaryCalls(member as unknown as EtcdServer, member);
  const method = must(methodOf('/v3/kv/put'), 'puts are served');
  const outcomes: string[] = [];
  const put = (key: string) => {
    const request = encodeBinary(PutRequestSchema, create(PutRequestSchema, { key: utf8(key) }));
    calls.begin(method, request, ANYBODY, null, (_response, error) => {
      outcomes.push(`${key}: ${error === null ? 'done' : error.code}`);
    });
  };
  for (const key of ['a', 'b', 'c']) put(key);
  await settled();
  member.environment.advance(500);
  put('d');
  await settled();
  expect(outcomes.sort()).toEqual(['a: done', 'b: done', 'c: 8', 'd: done']);
  expect(member.keys()).toEqual(['a=', 'b=', 'd=']);
});
