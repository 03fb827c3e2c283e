import { create, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { anyMessage } from '../../../../test/support/api/arbitrary.ts';
import { PutRequestSchema } from '../gen/rpc_pb.ts';
import { METHODS } from '../methods.ts';
import { descriptorOf } from './descriptors.ts';
import { marshalledSize } from './message_size.ts';

const schemas = new Map(METHODS.map(({ input }) => [input.typeName, descriptorOf(input)]));

describe.each([...schemas])('size of %s', (_typeName, schema) => {
  test('equals the length of its encoding', () => {
    fc.assert(
      fc.property(anyMessage(schema), (message) => {
        expect(marshalledSize(message)).toBe(toBinary(schema, message).length);
      }),
      { numRuns: 50 },
    );
  });
});

test('a put with a 3,000,000-byte value and a 13-byte key has 3,000,020 bytes, as in etcd', () => {
  const put = { key: new Uint8Array(13), value: new Uint8Array(3_000_000) };
  expect(marshalledSize(create(PutRequestSchema, put))).toBe(3_000_020);
});

test('includes unknown fields', () => {
  const put = create(PutRequestSchema, { key: Uint8Array.of(1) });
  put.$unknown = [{ no: 99, wireType: 0, data: Uint8Array.of(1) }];
  expect(marshalledSize(put)).toBe(toBinary(PutRequestSchema, put).length);
});
