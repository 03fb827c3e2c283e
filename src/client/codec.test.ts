import { fromBinary, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyMessage } from '../../test/support/api/arbitrary.ts';
import { cases } from '../../test/support/cases.ts';
import { decodeJson as decodeAny, encodeJson as encodeAny } from '../shared/api/json/json.ts';
import { METHODS } from '../shared/api/methods.ts';
import { descriptorOf } from '../shared/api/protobuf/descriptors.ts';
import { methodPath, SESSION_METHODS } from '../shared/api/session/methods.ts';
import { MalformedFrame } from '../shared/api/session/wire.ts';
import { decodeBinary, encodeBinary } from './transport/binary.ts';
import { encodeJson, fromJson } from './transport/json.ts';
import { requestSchema, responseSchema } from './transport/schema.ts';

const methods = SESSION_METHODS.flatMap((_, number) => {
  const path = methodPath(number);
  const method = METHODS.find((each) => each.path === path);
  return path === null || method === undefined ? [] : [{ path, method }];
});

describe.each(methods)('messages of $path', ({ path, method }) => {
  const messages = [
    { schema: descriptorOf(method.input), own: requestSchema(path) },
    { schema: descriptorOf(method.output), own: responseSchema(path) },
  ];

  it('match the protobuf schema', () => {
    for (const { schema, own } of messages) {
      fc.assert(
        fc.property(anyMessage(schema), (message) => {
          const bytes = toBinary(schema, message);
          const decoded = decodeBinary(own, bytes);
          const again = fromBinary(schema, encodeBinary(own, decoded));
          // The client decodes counts as numbers, which are exact only up to 2^53. Real counts are
          // lower.
          const isExact = !hasLargeNumbers(decoded);
          if (isExact) expect(again).toEqual(message);
        }),
        { numRuns: cases(40) },
      );
    }
  });

  it('match the JSON of the gateway', () => {
    for (const { schema, own } of messages) {
      fc.assert(
        fc.property(anyMessage(schema), (message) => {
          const decoded = fromJson(own, JSON.parse(encodeAny(schema, message as never)));
          if (hasLargeNumbers(decoded)) return;
          expect(decoded).toEqual(decodeBinary(own, toBinary(schema, message)));
          expect(decodeAny(schema, encodeJson(own, decoded))).toEqual(
            decodeAny(schema, encodeAny(schema, message as never)),
          );
        }),
        { numRuns: cases(40) },
      );
    }
  });
});

function hasLargeNumbers(value: unknown): boolean {
  if (typeof value === 'number') return !Number.isSafeInteger(value);
  if (value instanceof Uint8Array || typeof value !== 'object' || value === null) return false;
  return Object.values(value).some(hasLargeNumbers);
}

it('rejects malformed bytes', () => {
  const own = responseSchema('/v3/kv/range');
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      try {
        decodeBinary(own, bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(MalformedFrame);
      }
    }),
    { numRuns: cases(2_000) },
  );
});
