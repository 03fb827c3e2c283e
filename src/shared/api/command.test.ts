import { create, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { anyMessage } from '../../../test/support/api/arbitrary.ts';
import { cases } from '../../../test/support/cases.ts';
import { limits } from '../config.ts';
import { concatBytes } from '../lib/bytes.ts';
import { decodeAnyCommand, decodeCommand, encodeCommand, encodeCommandOf } from './command.ts';
import { CommandSchema } from './gen/command_pb.ts';
import { PutRequestSchema, TxnRequestSchema } from './gen/rpc_pb.ts';
import { decodeWrite, isEncodedPut } from './protobuf/command_codec.ts';
import { decodeBinary } from './protobuf/protobuf.ts';
import { WireWriter } from './protobuf/wire.ts';

const anyCommand = anyMessage(CommandSchema);

const anyName = fc.constantFrom('', 'm1', 'm\u00e9', '\u007f');

const anyRequest = fc.oneof(
  anyMessage(PutRequestSchema).map((value) => ({ case: 'put', value }) as const),
  anyMessage(TxnRequestSchema).map((value) => ({ case: 'txn', value }) as const),
);

/** Writes, which have hand-written codecs. */
const anyWrite = fc
  .tuple(anyCommand, anyRequest, anyName, anyName)
  .map(([command, request, memberId, username]) => ({ ...command, memberId, username, request }));

describe('encodeCommandOf', () => {
  test('takes over the request as the client has encoded it', () => {
    fc.assert(
      fc.property(anyWrite, ({ request, ...head }) => {
        const encoded =
          request.case === 'put'
            ? toBinary(PutRequestSchema, request.value)
            : toBinary(TxnRequestSchema, request.value);
        const bytes = encodeCommandOf(head, { ...request, encoded });
        expect(decodeAnyCommand(bytes)).toEqual({ ...head, request });
      }),
    );
  });
});

describe('decodeCommand', () => {
  test('inverts encodeCommand', () => {
    fc.assert(
      fc.property(fc.oneof(anyCommand, anyWrite), (command) => {
        const bytes = encodeCommand(command);
        expect(decodeCommand(bytes)).toEqual(command);
        expect(decodeAnyCommand(bytes)).toEqual(command);
      }),
      { numRuns: cases(500) },
    );
  });

  test('decodes puts with the handwritten decoder', () => {
    const value = create(PutRequestSchema, { key: Uint8Array.of(1), lease: -1n, prevKv: true });
    const command = create(CommandSchema, {
      memberId: 'm1',
      timeMs: 1_700_000_000_000n,
      username: 'ann',
      authRevision: 300n,
      internal: true,
      request: { case: 'put', value },
    });
    expect(decodeWrite(encodeCommand(command))).toEqual(command);
  });

  test('decodes damaged bytes like the generic decoder, or falls back to it', () => {
    const damage = fc.tuple(anyWrite, fc.nat(), fc.nat({ max: 255 }), fc.nat({ max: 2 }));
    fc.assert(
      fc.property(damage, ([command, place, byte, dropped]) => {
        const bytes = encodeCommand(command);
        const at = place % bytes.length;
        const damaged = Uint8Array.of(
          ...bytes.subarray(0, at),
          byte,
          ...bytes.subarray(at + dropped),
        );
        const byHand = decodeWrite(damaged);
        if (byHand !== null) expect(byHand).toEqual(decodeAnyCommand(damaged));
      }),
      { numRuns: cases(2000) },
    );
  });
});

test('isEncodedPut recognizes an ordinary put, and no other command', () => {
  const head = { memberId: 'm1', epoch: 2n, sequence: 300n, timeMs: 2n ** 41n, username: 'R' };
  const put = create(CommandSchema, { ...head, request: { case: 'put', value: {} } });
  expect(isEncodedPut(encodeCommand(put))).toBe(true);
  const others = anyCommand.filter(({ request }) => request.case !== 'put');
  fc.assert(fc.property(others, (command) => !isEncodedPut(encodeCommand(command))));
});

describe('a request that a member accepts fits in the log', () => {
  const head = create(CommandSchema, { memberId: 'm1' });

  function field(tag: number, bytes: Uint8Array): Uint8Array {
    const writer = new WireWriter();
    writer.message(tag, bytes);
    return writer.written;
  }

  /** Transactions and their operations in turn, that many messages deep. */
  function nested(depth: number): Uint8Array {
    let bytes: Uint8Array = new Uint8Array(0);
    for (let level = depth - 1; level > 0; level--) bytes = field(level % 2 ? 18 : 34, bytes);
    return bytes;
  }

  /** Groups of an unknown field, which decoders skip. */
  const groups = (depth: number) => new Uint8Array(2 * (depth - 1)).fill(123).fill(124, depth - 1);

  test.each([nested, groups])('however deep it is: %o', (build) => {
    const encoded = build(99);
    const value = decodeBinary(TxnRequestSchema, encoded);
    const { request } = decodeCommand(encodeCommandOf(head, { case: 'txn', value, encoded }));
    expect(request.case).toBe('txn');
    expect(() => decodeBinary(TxnRequestSchema, build(100))).toThrow(/recursion depth/);
  });

  test('although it repeats a large field', () => {
    const once = field(18, new Uint8Array(1_000_000));
    const encoded = concatBytes([once, once]);
    const value = decodeBinary(PutRequestSchema, encoded);
    const { length } = encodeCommandOf(head, { case: 'put', value, encoded });
    expect(length).toBeLessThan(limits.rowBytesMax);
  });
});
