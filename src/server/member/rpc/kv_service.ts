import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import type { CommandRequest } from '../../../shared/api/command.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { Counter } from '../../../shared/api/gen/counter_pb.ts';
import { History } from '../../../shared/api/gen/history_pb.ts';
import {
  KV,
  type RangeRequest,
  type ResponseHeader,
  type TxnRequest,
  type TxnResponse,
} from '../../../shared/api/gen/rpc_pb.ts';
import { mapKey } from '../../../shared/lib/bytes.ts';
import { whenDone } from '../../../shared/lib/sliced.ts';
import type { KeyRequest } from '../../state/deadlines/overdue.ts';
import { isReadOnlyTxn } from '../../state/mvcc/txn.ts';
import type { Read } from '../../state/reads.ts';
import {
  validateDeleteRange,
  validateIncrement,
  validatePut,
  validateRange,
  validateTxn,
} from '../../state/validate.ts';
import type { WriteCallback } from '../requests/raft_requests.ts';
import { type Call, frequent, type Route, unary } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';
import type { StateReader } from '../state_reader.ts';
import { Races } from './races/races.ts';

type KvResponse = Message & { header?: ResponseHeader | undefined };
/** Every response of the KV service has a header. */
type WithHeader<T> = T & { readonly header: ResponseHeader };

/** The methods that read keys, at a member or a replica. */
export function kvReads(
  member: StateReader,
  onWrite: (txn: TxnRequest, call: Call<KvResponse>) => void,
): Route[] {
  return [
    frequent(KV.method.range, (request, call) => {
      validateRange(request);
      const state = () => range(member, request, call.context);
      read(member, request.serializable, call, state, { case: 'requestRange', value: request });
    }),
    frequent(History.method.list, (request, call) => {
      if (request.key.length === 0) throw EtcdError.of('keyNotProvided');
      const state = () =>
        runRead(
          member,
          member.machine.reads.history(request, member.caller(call.context)),
          call.context,
        );
      read(member, request.serializable, call, state, { case: undefined });
    }),
    frequent(KV.method.txn, (value, call) => {
      validateTxn(value, member.environment.config.txnOpsMax);
      if (!isReadOnlyTxn(value)) return onWrite(value, call);
      const state = () => readTxn(member, value, call.context);
      read(member, isSerializableTxn(value), call, state, { case: 'txn', value });
    }),
  ];
}

/**
 * etcd's KV service, counters, and the history of keys. As in etcd, requests are validated before
 * they are proposed, so that invalid ones never reach the log.
 */
export function kvService(member: RunningMember): Route[] {
  const races = new Races(member);
  return [
    ...kvReads(member, (value, call) => races.write(value, call, responder(member, call))),
    frequent(KV.method.put, (value, call) => {
      validatePut(value);
      write(member, { case: 'put', value, encoded: call.encoded }, call);
    }),
    frequent(KV.method.deleteRange, (value, call) => {
      validateDeleteRange(value);
      write(member, { case: 'deleteRange', value, encoded: call.encoded }, call);
    }),
    frequent(Counter.method.increment, (value, call) => {
      validateIncrement(value);
      write(member, { case: 'increment', value }, call);
    }),
    unary(KV.method.compact, async (request, context) => {
      const { header } = await member.commit({ case: 'compaction', value: request }, context);
      if (request.physical) await member.compaction.run();
      return { header };
    }),
  ];
}

/**
 * Executes a transaction that writes. Like the reads below, it has the permissions of the caller,
 * because locks and elections are clients of the store. @throws EtcdError
 */
export function writeTxn(member: RunningMember, value: TxnRequest, context: CallContext) {
  return member.commit<TxnResponse>({ case: 'txn', value }, context);
}

/** Executes a read-only transaction on this member's current state. @throws EtcdError */
export function readTxn(member: StateReader, request: TxnRequest, context: CallContext) {
  return runRead(member, member.machine.reads.txn(request, member.caller(context)), context);
}

/** Reads keys from this member's current state. @throws EtcdError */
export function range(member: StateReader, request: RangeRequest, context: CallContext) {
  const work = member.machine.reads.range(request, member.caller(context));
  return runRead(
    member,
    work,
    context,
    request.rangeEnd.length > 0 ? () => kindOf(request) : undefined,
  );
}

function kindOf({ key, rangeEnd, limit, sortTarget, countOnly, revision }: RangeRequest): string {
  return [mapKey(key), mapKey(rangeEnd), limit, sortTarget, countOnly, revision].join();
}

function runRead<T extends KvResponse>(
  member: StateReader,
  work: Read<T>,
  context: CallContext,
  kind?: () => string,
): WithHeader<T> | Promise<WithHeader<T>> {
  const { revision } = member.machine;
  return whenDone(member.longReads.run(work, context, kind), (response) =>
    withHeader(member, response, revision),
  );
}

function write(member: RunningMember, command: CommandRequest, call: Call<KvResponse>): void {
  member.requests.write(command, command.value as Message, call.context, responder(member, call));
}

function responder(member: RunningMember, call: Call<KvResponse>): WriteCallback {
  return ({ result, error }) => {
    if (error) return call.fail(error);
    if (result.refusal) return call.fail(result.refusal, true);
    const revision = result.firstRevision ?? result.revision;
    call.respond(withHeader(member, result.response as KvResponse, revision));
  };
}

/**
 * Reads the state once it is recent enough. A freshness is a promise, so it overrides
 * `serializable`.
 */
export function read(
  member: StateReader,
  isSerializable: boolean,
  call: Call<KvResponse>,
  state: () => KvResponse | Promise<KvResponse>,
  request: KeyRequest,
): void {
  const wanted = call.context.freshness;
  if (wanted) return member.copyReads.serve({ wanted, call, state, request });
  // Nothing keeps an idle replica up to date.
  if (!isSerializable || member.source !== 'member') {
    const done = (late: EtcdError | null) => (late ? call.fail(late) : call.read(state));
    return member.beforeRead(request, call.context, done);
  }
  // A serializable read needs no quorum, so it shows an overdue key that the member cannot delete.
  if (member.hasLostLeader) return call.read(state);
  const timeoutMs = member.environment.config.electionTimeoutMs;
  member.keyExpirer.beforeRead(request, timeoutMs, () => call.read(state));
}

/** Sets the header in place, because each response belongs to a single caller. */
function withHeader<T extends KvResponse>(
  member: StateReader,
  response: T,
  revision?: number,
): WithHeader<T> {
  response.header = member.header(revision);
  return response as WithHeader<T>;
}

/**
 * Whether all operations are serializable reads. A transaction that only compares has none, so it
 * is linearizable. (etcd treats it as serializable, and may compare with stale keys.)
 */
function isSerializableTxn({ success, failure }: TxnRequest): boolean {
  const operations = [...success, ...failure];
  const serializable = operations.every(
    ({ request }) => request.case === 'requestRange' && request.value.serializable,
  );
  return operations.length > 0 && serializable;
}
