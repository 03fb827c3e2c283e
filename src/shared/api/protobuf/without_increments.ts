import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { CommandSchema } from '../gen/command_pb.ts';
import { RequestOpSchema, TxnRequestSchema } from '../gen/rpc_pb.ts';

type Place = 'command' | 'txn' | 'op';

/** The fields that lead from a command to the operations of its transaction. */
const INNER: Readonly<Record<Place, Readonly<Record<number, Place>>>> = {
  command: { [CommandSchema.field.txn.number]: 'txn' },
  txn: {
    [TxnRequestSchema.field.success.number]: 'op',
    [TxnRequestSchema.field.failure.number]: 'op',
  },
  op: { [RequestOpSchema.field.requestTxn.number]: 'txn' },
};

/**
 * An encoded command as a release without increments reads it. Such a release proposes the unknown
 * fields of a client as they came, and an increment would replace the operation before it.
 */
export function withoutIncrements(command: Uint8Array): Uint8Array {
  try {
    return stripped(command, 'command');
  } catch {
    // The decoder decides about malformed bytes.
    return command;
  }
}

/** Returns the same bytes if they have no increment. */
function stripped(bytes: Uint8Array, place: Place): Uint8Array {
  const reader = new BinaryReader(bytes);
  let writer: BinaryWriter | null = null;
  let copied = 0;
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const [number, wireType] = reader.tag();
    const inner = INNER[place][number];
    const value = inner ? reader.bytes() : reader.skip(wireType, number);
    const kept = inner ? stripped(value, inner) : value;
    const isIncrement = place === 'op' && number === RequestOpSchema.field.requestIncrement.number;
    if (kept === value && !isIncrement) continue;
    writer = (writer ?? new BinaryWriter()).raw(bytes.subarray(copied, start));
    if (!isIncrement) writer.tag(number, WireType.LengthDelimited).bytes(kept);
    copied = reader.pos;
  }
  return writer?.raw(bytes.subarray(copied)).finish() ?? bytes;
}
