import { BinaryWriter } from '@bufbuild/protobuf/wire';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  bytesSize,
  integerSize,
  messageSize,
  numberSize,
  varint64Size,
  varintSize,
  WireReader,
  WireWriter,
  writeBytes,
  writeFlag,
  writeHead,
  writeInteger,
} from './wire.ts';

const corners = [0n, 127n, 128n, 2n ** 31n, 2n ** 35n - 1n, 2n ** 49n, 2n ** 53n, 2n ** 63n - 1n];
const anyInteger = fc.oneof(
  fc.constantFrom(...corners, -1n, -(2n ** 63n)),
  fc.tuple(fc.bigInt(0n, 2n ** 63n - 1n), fc.nat(63)).map(([value, by]) => value >> BigInt(by)),
);
const anyField = fc.record({
  number: fc.oneof(fc.integer({ min: 1, max: 15 }), fc.integer({ min: 16, max: 5_000 })),
  integer: anyInteger,
  size: fc.oneof(fc.nat(300), fc.maxSafeNat()),
  flag: fc.boolean(),
  bytes: fc.uint8Array({ maxLength: 300 }),
});

describe('the fields of a message', () => {
  it('are written as by protobuf, in a buffer of any size', () => {
    fc.assert(
      fc.property(fc.array(anyField), fc.nat(2_000), (fields, capacity) => {
        const writer = new WireWriter(capacity);
        const generic = new BinaryWriter();
        for (const { number, integer, size, flag, bytes } of fields) {
          const tag = number * 8;
          writer.integer(tag, integer);
          if (integer !== 0n) generic.tag(number, 0).int64(integer);
          writer.varint(tag, integer);
          generic.tag(number, 0).int64(integer);
          writer.number(tag, size);
          if (size !== 0) generic.tag(number, 0).uint64(size);
          writer.flag(tag, flag);
          if (flag) generic.tag(number, 0).bool(true);
          writer.bytes(tag + 2, bytes);
          if (bytes.length > 0) generic.tag(number, 2).bytes(bytes);
          writer.message(tag + 2, bytes);
          generic.tag(number, 2).bytes(bytes);
        }
        const wanted = generic.finish();
        expect(writer.length).toBe(wanted.length);
        expect(writer.copy()).toEqual(wanted);
        expect(writer.take()).toEqual(wanted);
        expect(writer.length).toBe(0);
      }),
    );
  });

  it('are as long as their sizes say, and equal by function and class', () => {
    fc.assert(
      fc.property(anyField, ({ integer, size, flag, bytes }) => {
        const length = integerSize(integer) + numberSize(size) + bytesSize(bytes.length);
        const whole = length + (flag ? 2 : 0) + messageSize(bytes.length);
        const writer = new WireWriter(whole);
        writer.integer(8, integer);
        writer.number(16, size);
        writer.flag(24, flag);
        writer.bytes(34, bytes);
        writer.message(42, bytes);
        expect(writer.length).toBe(whole);
        const written = new Uint8Array(whole);
        let at = writeInteger(written, 0, 8, integer);
        if (size !== 0) at = writeHead(written, at, 16, size);
        at = writeFlag(written, at, 24, flag);
        at = writeBytes(written, at, 34, bytes);
        at = writeHead(written, at, 42, bytes.length);
        written.set(bytes, at);
        expect(writer.written).toEqual(written);
      }),
    );
  });

  it('come back, unless they are cut short', () => {
    fc.assert(
      fc.property(anyInteger, (integer) => {
        const value = BigInt.asUintN(64, integer);
        const writer = new WireWriter();
        writer.varint(8, value);
        const bytes = writer.written.subarray(1);
        expect(varint64Size(value)).toBe(bytes.length);
        if (value <= Number.MAX_SAFE_INTEGER) expect(varintSize(Number(value))).toBe(bytes.length);
        expect(new WireReader(bytes).varint64()).toBe(value);
        expect(new WireReader(bytes, 0, bytes.length - 1).varint64()).toBeNull();
      }),
      { numRuns: 500 },
    );
  });
});
