import type { Command } from './gen/command_pb.ts';
import type { IncrementRequest, PutRequest, RequestOp, TxnRequest } from './gen/rpc_pb.ts';

/** Whether any branch, also of a nested transaction, has an operation of that kind. */
export function hasOperation(txn: TxnRequest, kind: RequestOp['request']['case']): boolean {
  const isOrHas = ({ request }: RequestOp): boolean =>
    request.case === 'requestTxn' ? hasOperation(request.value, kind) : request.case === kind;
  return txn.success.some(isOrHas) || txn.failure.some(isOrHas);
}

/** The puts and increments of a command, in any branch. */
export function writesOf(
  request: Command['request'] | RequestOp['request'],
): (PutRequest | IncrementRequest)[] {
  switch (request.case) {
    case 'put':
    case 'requestPut':
    case 'increment':
    case 'requestIncrement':
      return [request.value];
    case 'txn':
    case 'requestTxn':
      return [...request.value.success, ...request.value.failure].flatMap((op) =>
        writesOf(op.request),
      );
    default:
      return [];
  }
}
