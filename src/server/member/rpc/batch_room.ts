import type { CommandRequest } from '../../../shared/api/command.ts';
import type { RequestOp } from '../../../shared/api/gen/rpc_pb.ts';
import { batchLimits } from '../../../shared/config/batches.ts';
import type { StateMachine } from '../../state/state_machine.ts';

/**
 * The room for the values that the calls of one batch ask for. The response to a write cannot be
 * dropped and read again, so the member looks up the sizes of the keys before a call begins.
 */
export class BatchRoom {
  #leftBytes: number = batchLimits.valueBytesMax;

  /**
   * @returns false if the room is full. The call that fills it still gets in, and so does one with
   * small values, which may be another client's.
   */
  admits(request: CommandRequest, machine: StateMachine): boolean {
    const { valueBytesMax, valueBytesMin, valueCallsMax, smallValueBytes } = batchLimits;
    const hasRoom = this.#leftBytes > 0;
    let bytes = 0;
    for (const key of returnedKeys(request)) {
      if (key === null || machine.isMidEntry || machine.isTorn) {
        bytes += valueBytesMax / valueCallsMax;
        break;
      }
      bytes += Math.max(machine.sizes.ofKey(key, hasRoom), valueBytesMin);
      if (bytes > Math.max(this.#leftBytes, smallValueBytes)) break;
    }
    this.#leftBytes -= bytes;
    return hasRoom || bytes <= smallValueBytes;
  }
}

/** The keys whose values any branch may return. Null stands for a range or a past revision. */
function* returnedKeys(
  request: CommandRequest | RequestOp['request'],
): Generator<Uint8Array | null> {
  switch (request.case) {
    case 'txn':
    case 'requestTxn':
      for (const operation of [...request.value.success, ...request.value.failure]) {
        yield* returnedKeys(operation.request);
      }
      return;
    case 'put':
    case 'requestPut':
      if (request.value.prevKv) yield request.value.key;
      return;
    case 'deleteRange':
    case 'requestDeleteRange':
      if (request.value.prevKv) yield request.value.rangeEnd.length > 0 ? null : request.value.key;
      return;
    case 'requestRange': {
      const { key, rangeEnd, revision } = request.value;
      yield rangeEnd.length > 0 || revision > 0n ? null : key;
    }
  }
}
