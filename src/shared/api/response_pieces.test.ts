import { type DescMessage, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { anyMessage } from '../../../test/support/api/arbitrary.ts';
import { concatBytes, textOf } from '../lib/bytes.ts';
import {
  DeleteRangeResponseSchema,
  LeaseTimeToLiveResponseSchema,
  RangeResponseSchema,
  TxnResponseSchema,
} from './gen/rpc_pb.ts';
import { encodeJson } from './json/json.ts';
import { binaryPieces, jsonPieces } from './response_pieces.ts';

const SCHEMAS: readonly DescMessage[] = [
  RangeResponseSchema,
  DeleteRangeResponseSchema,
  TxnResponseSchema,
  LeaseTimeToLiveResponseSchema,
];

test.each(SCHEMAS)('the pieces of a $name are its encoding', (schema) => {
  const anySize = fc.integer({ min: 1, max: 200 });
  fc.assert(
    fc.property(anyMessage(schema), anySize, fc.boolean(), (response, size, withText) => {
      const json = concatBytes([...jsonPieces(schema, response, withText, size)]);
      expect(textOf(json)).toBe(encodeJson(schema, response, withText));
      const binary = concatBytes([...binaryPieces(schema, response, size)]);
      expect(binary).toEqual(toBinary(schema, response));
    }),
    { numRuns: 50 },
  );
});
