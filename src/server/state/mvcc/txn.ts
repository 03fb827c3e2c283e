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
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { Run } from '../run.ts';
import { evaluateDeleteRange } from './deletion.ts';
import { evaluateIncrement } from './increment.ts';
import { checkPut, evaluatePut } from './put.ts';
import { evaluateRange } from './range.ts';
import { allHold } from './txn_compare.ts';

/** The branch that was taken, and those of nested transactions. */
interface Path {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  readonly nested: ReadonlyMap<RequestOp, Path>;
}

/**
 * Evaluates all comparisons first, including nested ones, so that they do not see the transaction's
 * own writes. Then it checks the chosen branches, and only then runs the operations, in one
 * revision.
 * @param keptBytesMax of the values that its puts with `ignore_value` write again
 */
export function* evaluateTxn(
  run: Run,
  request: TxnRequest,
  keptBytesMax = Number.POSITIVE_INFINITY,
): Sliced<TxnResponse> {
  const work = evaluateSteps(run, request, keptBytesMax);
  if (request.success.length < MANY_OPERATIONS) return yield* work;
  // Only in the first slice, because the tables may be flushed in a pause.
  const first = run.mvcc.writing(singleKeysOf(request.success), () => work.next());
  if (first.done) return first.value;
  yield;
  return yield* work;
}

/** The rows of fewer keys cost less one by one. */
const MANY_OPERATIONS = 16;

function singleKeysOf(ops: readonly RequestOp[]): Uint8Array[] {
  const keys: Uint8Array[] = [];
  for (const { request } of ops) {
    const isSingle = request.case === 'requestDeleteRange' && request.value.rangeEnd.length === 0;
    if (isSingle || request.case === 'requestPut') keys.push(request.value.key);
  }
  return keys;
}

function* evaluateSteps(run: Run, request: TxnRequest, keptBytesMax: number): Sliced<TxnResponse> {
  const path = yield* choosePath(run, request);
  if (!run.isResumed) checkPath(run, path, keptBytesMax);
  return yield* execute(run, path);
}

/** In etcd's order, all puts and then all ranges, which decides the error that the client gets. */
function checkPath({ mvcc, leases, timeMs, view }: Run, path: Path, keptBytesMax: number): void {
  let keptBytes = 0;
  for (const put of putsOf(path)) {
    keptBytes += checkPut(mvcc, leases, put, timeMs);
    if (keptBytes > keptBytesMax) throw EtcdError.of('tooManyKeptBytes');
  }
  // The revision that the transaction will create counts as a future one.
  for (const { revision } of rangesOf(path)) {
    if (revision !== 0n) mvcc.checkReadable(Number(revision), view);
  }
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

function* choosePath(run: Run, { compare, success, failure }: TxnRequest): Sliced<Path> {
  const succeeded = yield* run.decide(allHold(run, compare));
  const ops = succeeded ? success : failure;
  const nested = new Map<RequestOp, Path>();
  for (const op of ops) {
    if (op.request.case !== 'requestTxn') continue;
    if (run.mvcc.budget.isSpent) yield;
    nested.set(op, yield* choosePath(run, op.request.value));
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

function* execute(run: Run, path: Path): Sliced<TxnResponse> {
  const responses: ResponseOp[] = [];
  for (const op of path.ops) {
    const nested = path.nested.get(op);
    responses.push(yield* nested ? executeNested(run, nested) : run.perform(executeOp(run, op)));
  }
  return { $typeName: 'etcdserverpb.TxnResponse', succeeded: path.succeeded, responses };
}

/** As in etcd, the header of a nested transaction is empty. */
function* executeNested(run: Run, path: Path): Sliced<ResponseOp> {
  const value = yield* execute(run, path);
  value.header = revisionHeader(0);
  return responseOp({ case: 'responseTxn', value });
}

/** Responses inside a transaction have a header with the revision only. */
function* executeOp(run: Run, { request }: RequestOp): Sliced<ResponseOp> {
  const { mvcc, leases, timeMs, room, view } = run;
  switch (request.case) {
    case 'requestRange': {
      const value = yield* evaluateRange(run, request.value);
      value.header = revisionHeader(view.currentRevision);
      return responseOp({ case: 'responseRange', value });
    }
    case 'requestPut': {
      const value = evaluatePut(mvcc, leases, request.value, timeMs, room);
      value.header = revisionHeader(view.currentRevision);
      return responseOp({ case: 'responsePut', value });
    }
    case 'requestDeleteRange': {
      const value = yield* evaluateDeleteRange(run, request.value);
      value.header = revisionHeader(view.currentRevision);
      return responseOp({ case: 'responseDeleteRange', value });
    }
    case 'requestIncrement': {
      const value = evaluateIncrement(mvcc, leases, request.value, timeMs);
      value.header = revisionHeader(view.currentRevision);
      return responseOp({ case: 'responseIncrement', value });
    }
    default:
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
