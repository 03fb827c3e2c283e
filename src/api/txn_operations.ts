import type { RequestOp, TxnRequest } from './gen/rpc_pb.ts';

/** Whether any branch, also of a nested transaction, has an operation of that kind. */
export function hasOperation(txn: TxnRequest, kind: RequestOp['request']['case']): boolean {
  const isOrHas = ({ request }: RequestOp): boolean =>
    request.case === 'requestTxn' ? hasOperation(request.value, kind) : request.case === kind;
  return txn.success.some(isOrHas) || txn.failure.some(isOrHas);
}
