import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyMessage } from '../../../../test/support/api/arbitrary.ts';
import { cases } from '../../../../test/support/cases.ts';
import { EtcdError } from '../errors/error.ts';
import {
  DeleteRangeRequestSchema,
  DeleteRangeResponseSchema,
  PutRequestSchema,
  PutResponseSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  TxnRequestSchema,
  TxnResponseSchema,
  WatchResponseSchema,
} from '../gen/rpc_pb.ts';
import { decodeBinary, encodeBinary } from './protobuf.ts';
import { decodeTxn } from './request_codec.ts';
import { WireReader } from './wire.ts';

describe('protobuf requests', () => {
  it.each([PutRequestSchema, RangeRequestSchema, DeleteRangeRequestSchema, TxnRequestSchema])(
    '$typeName decodes like with the generic codec',
    (schema) => {
      fc.assert(
        fc.property(anyMessage(schema), (message) => {
          const bytes = toBinary(schema, message as never);
          expect(decodeBinary(schema, bytes)).toEqual(fromBinary(schema, bytes));
        }),
      );
    },
  );

  it.each([PutRequestSchema, RangeRequestSchema, TxnRequestSchema])(
    '$typeName is rejected if malformed',
    (schema) => {
      const decode = () => decodeBinary(schema, Uint8Array.of(10, 200, 1));
      expect(decode).toThrow(EtcdError);
      expect(decode).toThrow(/^grpc: error unmarshalling request: /);
    },
  );

  it('decode a damaged transaction like the generic codec, or not at all', () => {
    const damage = fc.tuple(anyMessage(TxnRequestSchema), fc.nat(), fc.nat(255), fc.nat(2));
    fc.assert(
      fc.property(damage, ([txn, place, byte, dropped]) => {
        const bytes = toBinary(TxnRequestSchema, txn);
        const at = place % (bytes.length + 1);
        const rest = bytes.subarray(at + dropped);
        const damaged = Uint8Array.of(...bytes.subarray(0, at), byte, ...rest);
        const byHand = decodeTxn(new WireReader(damaged));
        if (byHand !== null) expect(byHand).toEqual(fromBinary(TxnRequestSchema, damaged));
      }),
      { numRuns: cases(3000) },
    );
  });
});

describe('protobuf responses', () => {
  it.each([
    PutResponseSchema,
    RangeResponseSchema,
    DeleteRangeResponseSchema,
    TxnResponseSchema,
    WatchResponseSchema,
  ])('$typeName encodes like with the generic codec', (schema) => {
    fc.assert(
      fc.property(anyMessage(schema), (message) => {
        const generic = toBinary(schema, message as never);
        expect(encodeBinary(schema, message as never)).toEqual(generic);
        // The bytes cached with events do not change them.
        expect(encodeBinary(schema, message as never)).toEqual(generic);
      }),
    );
  });

  it('encode empty advice like the generic codec', () => {
    const response = create(TxnResponseSchema, { succeeded: true, backoff: {} });
    expect(encodeBinary(TxnResponseSchema, response)).toEqual(
      toBinary(TxnResponseSchema, response),
    );
  });
});
