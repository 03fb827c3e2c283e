import { create, type Message, type MessageInitShape } from '@bufbuild/protobuf';
import { describe, expect, it, vi } from 'vitest';
import { settled } from '../../../../test/support/member/fake_environment.ts';
import { ANYBODY, StreamingMember } from '../../../../test/support/member/fake_service.ts';
import { put } from '../../../../test/support/state/single.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { AuthUserAddRequestSchema, type TxnRequestSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { descriptorOf } from '../../../shared/api/protobuf/descriptors.ts';
import { encodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { memoryBudget } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { type Codec, JSON_CODEC, PROTOBUF_CODEC } from './dispatch.ts';

type AnyCodec = Codec<string | Uint8Array, string | Uint8Array>;
const key = utf8('a');

describe.each([
  ['JSON', JSON_CODEC as AnyCodec, encodeJson],
  ['protobuf', PROTOBUF_CODEC as AnyCodec, encodeBinary],
])('a call in %s', (_, codec, encode) => {
  /** Begins calls, and records their outcomes. */
  function clientOf(member: StreamingMember) {
    const outcomes: string[] = [];
    const call = (path: string, fields: object, context: CallContext = ANYBODY) => {
      const input = descriptorOf(must(methodOf(path), 'a method').input);
      const body = encode(input, create(input, fields as Message));
      member.dispatcher.begin(codec, path, body, context, undefined, (_response, error) => {
        outcomes.push(error?.message ?? 'done');
      });
    };
    return { outcomes, call };
  }

  it('above the limit of the cluster has no effect, unless it is internal', async () => {
    const member = new StreamingMember({ requestsPerSecondMax: 2 });
    const { outcomes, call } = clientOf(member);
    for (const name of ['a', 'b', 'c']) call('/v3/kv/put', { key: utf8(name) });
    call('/v3/kv/put', { key: utf8('d') }, { ...ANYBODY, isInternal: true });
    await settled();
    member.environment.advance(500);
    call('/v3/kv/put', { key: utf8('e') });
    await settled();
    expect(outcomes.filter((text) => text !== 'done')).toEqual([
      expect.stringMatching('limit is 2'),
    ]);
    expect(member.keys()).toEqual(['a=', 'b=', 'd=', 'e=']);
    expect(member.calls.filter((text) => text.startsWith('handled'))).toHaveLength(5);
  });

  it('is refused above the size of a message', () => {
    const { outcomes, call } = clientOf(new StreamingMember());
    call('/v3/kv/put', { key, value: new Uint8Array(limits.messageBytesMax) });
    expect(outcomes).toEqual([expect.stringMatching('received message larger than max')]);
  });

  it('is served by a learner only if it needs no current state', () => {
    const member = new StreamingMember();
    vi.spyOn(member.membership, 'isLearner', 'get').mockReturnValue(true);
    const { outcomes, call } = clientOf(member);
    call('/v3/kv/range', { key, serializable: true });
    call('/v3/kv/range', { key });
    call('/v3/kv/put', { key });
    call('/v3/lease/grant', {});
    expect(outcomes).toEqual(['done', ...Array(3).fill(expect.stringMatching('learner'))]);
  });

  const txn: MessageInitShape<typeof TxnRequestSchema> = {
    success: [{ request: { case: 'requestRange', value: { key } } }],
  };
  it.each([
    ['/v3/kv/range', { key }],
    ['/v3/kv/txn', txn],
    ['/v3/kv/history', { key }],
  ])('of %s waits for the memory of its response', async (path, fields) => {
    const member = new StreamingMember({
      memory: { ...memoryBudget(3), repliesBytesMax: 700_000 },
    });
    member.apply({ case: 'put', value: put('a', 'x'.repeat(300_000)) });
    const { outcomes, call } = clientOf(member);
    for (let i = 0; i < 5; i++) call(path, fields);
    await settled();
    expect(outcomes).toHaveLength(2);
    await member.pass(10);
    expect(outcomes).toEqual(Array(5).fill('done'));
  });
});

it('measures a request in JSON in bytes, of which a character can have three', () => {
  const decode = (chars: number) => () =>
    JSON_CODEC.decode(AuthUserAddRequestSchema, `{"name":"${'水'.repeat(chars)}"}`);
  const most = Math.floor(limits.messageBytesMax / 3);
  expect(decode(most - 10)).not.toThrow();
  expect(decode(most + 1)).toThrow('received message larger than max');
});

it('lets the gateway try another member once this one has stopped', async () => {
  const member = new StreamingMember();
  member.unavailable = { kind: 'removed', reason: 'removed' };
  const reply = await member.dispatcher.call('/v3/kv/put', '{"key":"YQ=="}', ANYBODY);
  expect(reply).toMatchObject({ status: 503, retry: true });
  expect(member.keys()).toEqual([]);
});
