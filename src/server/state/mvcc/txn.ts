import { EtcdError } from '../../../shared/api/errors/error.ts';
import type {
  PutRequest,
  RangeRequest,
  RequestOp,
  ResponseHeader,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../../shared/api/gen/rpc_pb.ts';
import { hasOperation } from '../../../shared/api/txn_operations.ts';
import { must } from '../../../shared/lib/assert.ts';
import type { Leases } from '../lease.ts';
import { evaluateIncrement } from './increment.ts';
import type { Mvcc } from './mvcc.ts';
import { checkPut, evaluateDeleteRange, evaluatePut } from './put.ts';
import { evaluateRange } from './range.ts';
import type { ResponseRoom } from './response_room.ts';
import { allHold } from './txn_compare.ts';

/** The branch that was taken, and those of nested transactions. */
interface Path {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  readonly nested: ReadonlyMap<RequestOp, Path>;
}

/** What all operations of a transaction share. */
interface Run {
  readonly mvcc: Mvcc;
  readonly leases: Leases;
  readonly timeMs: number;
  readonly room: ResponseRoom;
}

/**
 * Evaluates all comparisons first, including nested ones, so that they do not see the transaction's
 * own writes. Then it checks the chosen branches, and only then runs the operations, in one
 * revision.
 * @param timeMs of the command
 * @param keptBytesMax of the values that its puts with `ignore_value` write again
 */
export function evaluateTxn(
  mvcc: Mvcc,
  leases: Leases,
  request: TxnRequest,
  timeMs: number,
  keptBytesMax = Number.POSITIVE_INFINITY,
): TxnResponse {
  const path = choosePath(mvcc, request);
  const run = { mvcc, leases, timeMs, room: mvcc.responseRoom() };
  checkPath(run, path, keptBytesMax);
  return execute(run, path);
}

/** In etcd's order, all puts and then all ranges, which decides the error that the client gets. */
function checkPath({ mvcc, leases, timeMs }: Run, path: Path, keptBytesMax: number): void {
  let keptBytes = 0;
  for (const put of putsOf(path)) {
    keptBytes += checkPut(mvcc, leases, put, timeMs);
    if (keptBytes > keptBytesMax) throw EtcdError.of('tooManyKeptBytes');
  }
  for (const range of rangesOf(path)) checkRange(mvcc, range);
}

/** Whether no branch writes, so that the transaction need not go through the log. */
export function isReadOnlyTxn({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every(({ request }) => {
    if (request.case === 'requestTxn') return isReadOnlyTxn(request.value);
    return request.case === 'requestRange';
  });
}

/** Whether any branch contains a put or an increment, which need space. */
export function hasPut(request: TxnRequest): boolean {
  return hasOperation(request, 'requestPut') || hasOperation(request, 'requestIncrement');
}

function choosePath(mvcc: Mvcc, { compare, success, failure }: TxnRequest): Path {
  const succeeded = allHold(mvcc, compare);
  const ops = succeeded ? success : failure;
  const nested = new Map<RequestOp, Path>();
  for (const op of ops) {
    if (op.request.case === 'requestTxn') nested.set(op, choosePath(mvcc, op.request.value));
  }
  return { succeeded, ops, nested };
}

function* opsOf(path: Path): Generator<RequestOp['request']> {
  for (const op of path.ops) {
    const nested = path.nested.get(op);
    if (nested === undefined) yield op.request;
    else yield* opsOf(nested);
  }
}

function* putsOf(path: Path): Generator<PutRequest> {
  for (const op of opsOf(path)) if (op.case === 'requestPut') yield op.value;
}

function* rangesOf(path: Path): Generator<RangeRequest> {
  for (const op of opsOf(path)) if (op.case === 'requestRange') yield op.value;
}

/** The revision that the transaction will create counts as a future one. */
function checkRange(mvcc: Mvcc, { revision }: RangeRequest): void {
  if (revision !== 0n) mvcc.checkReadable(Number(revision));
}

function execute(run: Run, path: Path): TxnResponse {
  const responses = path.ops.map((op) => executeOp(run, path, op));
  return { $typeName: 'etcdserverpb.TxnResponse', succeeded: path.succeeded, responses };
}

/**
 * Responses inside a transaction have a header with the revision only; as in etcd, that of a nested
 * transaction is empty.
 */
function executeOp(run: Run, path: Path, op: RequestOp): ResponseOp {
  const { mvcc, leases, timeMs, room } = run;
  const { request } = op;
  switch (request.case) {
    case 'requestRange': {
      const value = evaluateRange(mvcc, leases, request.value, room);
      value.header = revisionHeader(mvcc.currentRevision);
      return responseOp({ case: 'responseRange', value });
    }
    case 'requestPut': {
      const value = evaluatePut(mvcc, leases, request.value, timeMs, room);
      value.header = revisionHeader(mvcc.currentRevision);
      return responseOp({ case: 'responsePut', value });
    }
    case 'requestDeleteRange': {
      const value = evaluateDeleteRange(mvcc, leases, request.value, room);
      value.header = revisionHeader(mvcc.currentRevision);
      return responseOp({ case: 'responseDeleteRange', value });
    }
    case 'requestIncrement': {
      const value = evaluateIncrement(mvcc, leases, request.value, timeMs);
      value.header = revisionHeader(mvcc.currentRevision);
      return responseOp({ case: 'responseIncrement', value });
    }
    case 'requestTxn': {
      const nested = must(path.nested.get(op), 'no path of a nested txn');
      const value = execute(run, nested);
      value.header = revisionHeader(0);
      return responseOp({ case: 'responseTxn', value });
    }
    case undefined:
      throw EtcdError.of('keyNotFound');
  }
}

// Literals, because create() would take longer than a small operation.

function responseOp(response: ResponseOp['response']): ResponseOp {
  return { $typeName: 'etcdserverpb.ResponseOp', response };
}

function revisionHeader(revision: number): ResponseHeader {
  return {
    $typeName: 'etcdserverpb.ResponseHeader',
    clusterId: 0n,
    memberId: 0n,
    revision: BigInt(revision),
    raftTerm: 0n,
  };
}
