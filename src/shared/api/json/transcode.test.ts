import { create, type DescMessage, fromBinary, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyMessage } from '../../../../test/support/api/arbitrary.ts';
import { concatBytes } from '../../lib/bytes.ts';
import { EtcdError } from '../errors/error.ts';
import { PutRequestSchema, TxnRequestSchema, WatchCreateRequestSchema } from '../gen/rpc_pb.ts';
import { METHODS } from '../methods.ts';
import { descriptorOf } from '../protobuf/descriptors.ts';
import { WireWriter } from '../protobuf/wire.ts';
import { encodeJson } from './json.ts';
import { binaryOfJson, jsonOfBinary } from './transcode.ts';

const schemas = new Map<string, DescMessage>(
  METHODS.flatMap(({ input, output }) => [input, output]).map((schema) => [
    schema.typeName,
    descriptorOf(schema),
  ]),
);

describe('transcoding from protobuf to JSON and back', () => {
  it.each([...schemas])('preserves %s', (_, schema) => {
    const property = fc.property(anyMessage(schema), (message) => {
      const bytes = toBinary(schema, message);
      const again = binaryOfJson(schema, jsonOfBinary(schema, bytes));
      expect(again).toEqual(bytes);
    });
    fc.assert(property, { numRuns: 50 });
  });

  it.each([...schemas])('merges two of %s as the library does', (_, schema) => {
    const unknown = Uint8Array.of(0xf8, 0x7f, 1);
    const property = fc.property(anyMessage(schema), anyMessage(schema), (a, b) => {
      const bytes = concatBytes([toBinary(schema, a), unknown, toBinary(schema, b)]);
      expect(jsonOfBinary(schema, bytes)).toBe(encodeJson(schema, fromBinary(schema, bytes)));
    });
    fc.assert(property, { numRuns: 5 });
  });

  it('reads numbers that are not packed, and limits the depth', () => {
    expect(jsonOfBinary(WatchCreateRequestSchema, Uint8Array.of(40, 0, 40, 1))).toBe(
      '{"filters":["NOPUT","NODELETE"]}',
    );
    const nested = (depth: number): Uint8Array => {
      const writer = new WireWriter();
      if (depth > 1) writer.message(depth % 2 === 1 ? 18 : 34, nested(depth - 1));
      return writer.written;
    };
    expect(jsonOfBinary(TxnRequestSchema, nested(99))).toContain('request_txn');
    expect(() => jsonOfBinary(TxnRequestSchema, nested(101))).toThrow(EtcdError);
  });

  it('rejects malformed messages', () => {
    expect(() => jsonOfBinary(PutRequestSchema, Uint8Array.of(0xff))).toThrow(EtcdError);
    expect(
      jsonOfBinary(PutRequestSchema, toBinary(PutRequestSchema, create(PutRequestSchema))),
    ).toBe('{}');
  });
});
