import { WireReader } from '../protobuf/wire.ts';

/** A malformed frame of a session. Its message becomes the reason for closing the connection. */
export class MalformedFrame extends Error {
  override readonly name = 'MalformedFrame';
}

/** The message in a length-prefixed field. @throws MalformedFrame */
export function readMessage(reader: WireReader): WireReader {
  const end = reader.lengthEnd();
  if (end < 0) throw new MalformedFrame('the frame is cut short');
  const message = new WireReader(reader.bytes, reader.offset, end);
  reader.offset = end;
  return message;
}

/** The bytes of a length-prefixed field, as a view. @throws MalformedFrame */
export function readBytes(reader: WireReader): Uint8Array {
  const view = reader.view();
  if (view === null) throw new MalformedFrame('the frame is cut short');
  return view;
}

/** A number below 2^49. @throws MalformedFrame */
export function readNumber(reader: WireReader): number {
  const value = reader.varint();
  if (value < 0) throw new MalformedFrame('a number is too large or cut short');
  return value;
}

/** An unsigned 64-bit integer. @throws MalformedFrame */
export function readInteger(reader: WireReader): bigint {
  const value = reader.varint64();
  if (value === null) throw new MalformedFrame('a number is too large or cut short');
  return value;
}

/** Skips a field that this version does not know. @throws MalformedFrame */
export function skipField(reader: WireReader, tag: number): void {
  const wireType = tag < 0 ? -1 : tag % 8;
  let end = -1;
  if (wireType === 0 && reader.varint64() !== null) end = reader.offset;
  else if (wireType === 1) end = reader.offset + 8;
  else if (wireType === 2) end = reader.lengthEnd();
  else if (wireType === 5) end = reader.offset + 4;
  if (end < 0 || end > reader.end) throw new MalformedFrame('a field cannot be read');
  reader.offset = end;
}
