import { WireReader, WireWriter } from '../../api/protobuf/wire.ts';
import { BinaryReader, BinaryWriter } from '../../lib/binary.ts';
import { EMPTY_BYTES } from '../../lib/bytes.ts';
import type { Ready } from '../../raft/ready.ts';

/**
 * Keeps V8 from discarding optimized code. A full collection discards all code that was compiled
 * for a hidden class (V8's "map") without a live object. The objects of a turn die with it, so
 * under load each collection, every few seconds, would discard a hundred functions. V8 would then
 * compile them again, on the processors that the members need.
 */
export class HiddenClasses {
  /** The last object of each kind. The log's cache holds the entries of messages anyway. */
  readonly #last = new Map<string, object>();

  keep(ready: Ready): void {
    const last = this.#last;
    last.set('readers', [new WireReader(EMPTY_BYTES), new BinaryReader(EMPTY_BYTES)]);
    last.set('writers', [new WireWriter(0), new BinaryWriter(0)]);
    last.set('ready', ready);
    for (const message of ready.messages) last.set(message.type, message);
    for (const message of ready.messagesAfterAppend) last.set(message.type, message);
  }
}
