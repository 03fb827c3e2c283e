import { create } from '@bufbuild/protobuf';
import { type Caller, INTERNAL } from '../../shared/api/auth/caller.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import {
  type CompactionRequest,
  type CompactionResponse,
  CompactionResponseSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { KEPT_BYTES_MAX } from '../../shared/config/memory.ts';
import { InvariantError } from '../../shared/lib/assert.ts';
import { runWhole, type Sliced } from '../../shared/lib/sliced.ts';
import { evaluateAlarm, refuseWhenCorrupt, refuseWhenFull } from './alarm.ts';
import type { Response } from './apply_result.ts';
import {
  addRole,
  addUser,
  changePassword,
  deleteRole,
  deleteUser,
  grantPermission,
  grantRole,
  revokePermission,
  revokeRole,
} from './auth/auth_commands.ts';
import { bootstrap, disable, enable } from './auth/auth_toggle.ts';
import { authorize } from './auth/command_rules.ts';
import { login, type Place, renewToken } from './auth/login.ts';
import { deadlinesToLeases, expireKeys } from './deadlines/deadline_commands.ts';
import { OVERDUE, overdueFor } from './deadlines/overdue.ts';
import { grantLease, type Lease, NO_LEASES } from './lease.ts';
import { agreeOnVersion, forgetEarlierWrites, setDowngrade } from './level_change.ts';
import type { ChangesDigest } from './meta.ts';
import type { Change } from './mvcc/change.ts';
import { evaluateDeleteRange, expireLease, revokeLease } from './mvcc/deletion.ts';
import { evaluateIncrement } from './mvcc/increment.ts';
import type { Mvcc } from './mvcc/mvcc.ts';
import { checkPut, evaluatePut } from './mvcc/put.ts';
import { evaluateTxn, hasPut, isReadOnlyTxn } from './mvcc/txn.ts';
import { Run } from './run.ts';
import { NO_SEAL, SEALED } from './seal.ts';
import { configureReadLeases } from './seal_commands.ts';
import { StorageError } from './store/guarded_store.ts';
import type { Store } from './store/store.ts';
import { applyChange, expireNodes } from './v2/node_commands.ts';
import type { V2Changes } from './v2/v2_store.ts';
import {
  deleteRole as deleteV2Role,
  deleteUser as deleteV2User,
  putRole,
  putUser,
  switchAuth,
} from './v2/v2_user_commands.ts';
import {
  validateDeleteRange,
  validateIncrement,
  validateLeaseGrant,
  validatePut,
  validateTxn,
} from './validate.ts';

type Request = Command['request'];
type Case = NonNullable<Request['case']>;
type RequestOf<C extends Case> = Extract<Request, { case: C }>['value'];

/** Evaluates one kind of command. When it throws, the caller rolls its changes back. */
type Evaluator<C extends Case> = (
  parts: Store,
  request: RequestOf<C>,
  origin: CommandOrigin,
  index: number,
) => Response;

/** What an evaluator gets from the command besides the request. */
type CommandOrigin = Caller & Pick<Command, 'timeMs'>;

/** For a request without a command. */
const NO_ORIGIN: CommandOrigin = { ...INTERNAL, timeMs: 0n };

/** The commands whose work may grow with the store. */
type SlicedCase =
  'deleteRange' | 'txn' | 'leaseRevoke' | 'leaseExpire' | 'keysExpire' | 'readLeases';

type SlicedEvaluator<C extends Case> = (
  parts: Store,
  request: RequestOf<C>,
  run: Run,
) => Sliced<Response>;

const SLICED_HANDLERS: { readonly [C in SlicedCase]: SlicedEvaluator<C> } = {
  deleteRange: ({ alarms }, request, run) => {
    refuseWhenCorrupt(alarms);
    validateDeleteRange(request);
    return evaluateDeleteRange(run, request);
  },
  txn: ({ alarms, version }, request, run) => {
    if (!isReadOnlyTxn(request)) refuseWhenCorrupt(alarms);
    if (hasPut(request)) refuseWhenFull(alarms);
    // The limit on operations is the proposer's. Members may have different ones.
    validateTxn(request, Number.POSITIVE_INFINITY);
    const keptBytesMax = version.supports('keptValuesLimit') ? KEPT_BYTES_MAX : undefined;
    return evaluateTxn(run, request, keptBytesMax);
  },
  leaseRevoke: ({ alarms }, { ID }, run) => {
    refuseWhenCorrupt(alarms);
    return revokeLease(run, ID);
  },
  leaseExpire: ({ alarms }, request, run) => {
    refuseWhenCorrupt(alarms);
    return expireLease(run, request);
  },
  keysExpire: expireKeys,
  readLeases: ({ seal }, request, run) => configureReadLeases(seal, run, request),
};

type ShortCase = Exclude<Case, SlicedCase>;

const COMMAND_HANDLERS: { readonly [C in ShortCase]: Evaluator<C> } = {
  put: ({ mvcc, leases, alarms, version }, request, { timeMs }) => {
    refuseWhenCorrupt(alarms);
    refuseWhenFull(alarms);
    validatePut(request);
    const needsBoth = request.ignoreValue && request.lease !== 0n;
    // Earlier releases look for the key first.
    if (needsBoth && !version.supports('leaseBeforeKey')) checkPut(mvcc, leases, request, 0);
    return evaluatePut(mvcc, leases, request, Number(timeMs));
  },
  increment: ({ mvcc, leases, alarms }, request, { timeMs }) => {
    refuseWhenCorrupt(alarms);
    refuseWhenFull(alarms);
    validateIncrement(request);
    return evaluateIncrement(mvcc, leases, request, Number(timeMs));
  },
  compaction: ({ mvcc, alarms }, request) => {
    refuseWhenCorrupt(alarms);
    return evaluateCompaction(mvcc, request);
  },
  leaseGrant: ({ leases, alarms }, request) => {
    refuseWhenCorrupt(alarms);
    refuseWhenFull(alarms);
    validateLeaseGrant(request);
    return grantLease(leases, request);
  },
  leaseCheckpoint: ({ leases, version }, request) => {
    // Just behind a downgrade, the outcome must be that of a release without the command.
    if (!version.supports('leaseCheckpoints')) throw EtcdError.of('internal');
    leases.checkpoint(request);
    return {};
  },
  deadlinesToLeases: (parts, request, { timeMs }) => {
    deadlinesToLeases(parts, request, Number(timeMs));
    return {};
  },
  alarm: ({ alarms }, request) => evaluateAlarm(alarms, request),
  clusterVersionSet: (parts, request, origin) => {
    agreeOnVersion(parts, request, origin);
    return {};
  },
  downgradeInfoSet: (parts, request, origin) => {
    setDowngrade(parts, request, origin);
    return {};
  },
  seal: ({ seal }, _request, _origin, index) => {
    seal.seal(index);
    return {};
  },
  sealOpen: ({ seal }, { generation }) => {
    seal.open(Number(generation));
    return {};
  },
  replicaSubscribe: ({ subscriptions }, { replica, number, prefixes }) => {
    subscriptions.record({ replica, number: Number(number), prefixes });
    return {};
  },
  memberPublish: ({ members }, request) => {
    members.publish(request);
    return {};
  },
  memberAdd: ({ members }, request) => {
    members.add(request);
    return {};
  },
  memberRemove: ({ members }, request) => {
    members.remove(request);
    return {};
  },
  memberPromote: ({ members }, request) => {
    members.promote(request);
    return {};
  },
  memberUpdate: ({ members }, request) => {
    members.update(request);
    return {};
  },
  authEnable: (parts) => enabling(parts, () => enable(parts.auth)),
  authDisable: (parts, _request, origin) => {
    const response = disable(parts.auth, parts.tokens);
    // The keys belong to users, and a repeat would have none.
    forgetEarlierWrites(parts, origin);
    return response;
  },
  authUserAdd: ({ auth }, request) => addUser(auth, request),
  authUserDelete: ({ auth, tokens }, request) => deleteUser(auth, tokens, request),
  authUserChangePassword: ({ auth, tokens }, request) => changePassword(auth, tokens, request),
  authUserGrantRole: ({ auth }, request) => grantRole(auth, request),
  authUserRevokeRole: ({ auth }, request) => revokeRole(auth, request),
  authRoleAdd: ({ auth }, request) => addRole(auth, request),
  authRoleDelete: ({ auth }, request) => deleteRole(auth, request),
  authRoleGrantPermission: ({ auth }, request) => grantPermission(auth, request),
  authRoleRevokePermission: ({ auth }, request) => revokePermission(auth, request),
  authLogin: ({ auth, tokens }, request, origin, index) =>
    login(auth, tokens, request, placeOf(origin, index)),
  authTokenRenew: ({ tokens }, request, origin, index) =>
    renewToken(tokens, request, placeOf(origin, index)),
  authTokensExpire: ({ tokens }, _request, { timeMs }) => {
    tokens.removeExpired(Number(timeMs));
    return {};
  },
  authBootstrap: (parts, request) => enabling(parts, () => bootstrap(parts.auth, request)),
  v2Change: ({ v2, alarms }, request, { timeMs }) => {
    refuseWhenCorrupt(alarms);
    if (request.value !== '') refuseWhenFull(alarms);
    return applyChange(v2, request, Number(timeMs));
  },
  v2Expire: ({ v2, alarms }, { countMax }, { timeMs }) => {
    refuseWhenCorrupt(alarms);
    expireNodes(v2, Number(timeMs), countMax);
    return {};
  },
  v2UserPut: ({ v2 }, request) => putUser(v2, request),
  v2UserDelete: ({ v2 }, request) => {
    deleteV2User(v2, request);
    return {};
  },
  v2RolePut: ({ v2 }, request) => putRole(v2, request),
  v2RoleDelete: ({ v2 }, request) => {
    deleteV2Role(v2, request);
    return {};
  },
  v2AuthSwitch: ({ v2 }, request) => {
    switchAuth(v2, request);
    return {};
  },
};

/** The writes so far had no user, and their repeats will have one if the command enables users. */
function enabling<T>({ auth, idempotency }: Store, command: () => T): T {
  const wasEnabled = auth.enabled;
  const response = command();
  if (auth.enabled && !wasEnabled) idempotency.disown();
  return response;
}

function placeOf({ timeMs }: CommandOrigin, index: number): Place {
  return { index, timeMs: Number(timeMs) };
}

/** The result of a command: a response or an error, and the changed keys, all of one revision. */
export interface CommandResult {
  readonly response: Response | null;
  readonly error: EtcdError | null;
  readonly changes: readonly Change[];
  /** Null when the command did not change the v2 tree. */
  readonly v2: V2Changes | null;
  readonly granted: readonly Lease[];
  /** For the response of an earlier command with the same idempotency key: its revision. */
  readonly firstRevision?: number;
  /** The changes of a long command before those of its last slice. */
  readonly earlier?: ChangesDigest;
  /** See {@link ApplyResult}. */
  readonly refusal?: EtcdError | null | undefined;
}

export const NO_CHANGES = { changes: [], v2: null, granted: NO_LEASES } as const;

export function failure(error: EtcdError): CommandResult {
  return { response: null, error, ...NO_CHANGES };
}

/**
 * Runs a command completely or not at all.
 * @param origin the client that sent it; by default the member itself
 * @param index the index of its entry
 * @returns null, without a change, if it is permitted but does not fit in the slice
 */
export function execute(
  parts: Store,
  request: Request,
  origin: CommandOrigin = NO_ORIGIN,
  index = 0,
): CommandResult | null {
  try {
    admit(parts, request, origin);
    const run = isSliced(request) ? new Run(parts, Number(origin.timeMs)) : null;
    const response = run
      ? firstSlice(evaluateSliced(parts, request, run))
      : evaluateShort(parts, request, origin, index);
    if (response === null) {
      parts.rollback();
      return null;
    }
    if (parts.seal.record !== NO_SEAL) parts.seal.checkChanges(parts.mvcc.changes);
    return committed(parts, response, origin, run);
  } catch (error) {
    return rolledBack(parts, error);
  }
}

function firstSlice(work: Sliced<Response>): Response | null {
  const step = work.next();
  return step.done ? step.value : null;
}

/** Keeps the changes of a command. */
export function committed(
  parts: Store,
  response: Response,
  origin: CommandOrigin,
  run: Run | null,
): CommandResult {
  const granted = parts.leases.takeGranted();
  const changes = parts.commit(origin);
  const refusal = run?.room.refusal(true);
  return { response, error: null, changes, v2: parts.v2.commit(), granted, refusal };
}

/** Undoes a command that has thrown the error. */
export function rolledBack(parts: Store, error: unknown): CommandResult {
  // These errors do not concern the command: the member stops and restarts from its rows.
  if (error instanceof StorageError || error instanceof InvariantError) throw error;
  // An unexpected error of a handler is the same on every member.
  const told = error instanceof EtcdError ? error : EtcdError.of('internal');
  if (told === SEALED) return closing(parts);
  parts.rollback();
  return failure(told);
}

/** The only effect of a command that the seal refuses: copies get no new read leases. */
function closing(parts: Store): CommandResult {
  parts.rollback();
  parts.seal.close();
  parts.commit();
  return failure(SEALED);
}

/** Evaluates a small command of the member. The caller commits or rolls back its changes. */
export function evaluate(parts: Store, request: Request): Response {
  admit(parts, request, NO_ORIGIN);
  if (!isSliced(request)) return evaluateShort(parts, request, NO_ORIGIN, 0);
  return runWhole(evaluateSliced(parts, request, new Run(parts, 0)));
}

/** @throws EtcdError if the command may not run now */
function admit(parts: Store, request: Request, origin: CommandOrigin): void {
  if (request.case === undefined) throw EtcdError.of('internal');
  if (parts.auth.enabled) authorize(parts.authorizer, origin, request);
  if (overdueFor(parts, request, Number(origin.timeMs)).length > 0) {
    refuseWhenCorrupt(parts.alarms);
    throw OVERDUE;
  }
}

function isSliced(request: Request): boolean {
  return request.case !== undefined && request.case in SLICED_HANDLERS;
}

// The tables are indexed by the case of the request that the handler gets.

function evaluateShort(parts: Store, request: Request, origin: CommandOrigin, index: number) {
  const evaluator = COMMAND_HANDLERS[request.case as ShortCase];
  return evaluator(parts, request.value as never, origin, index);
}

/** Evaluates an admitted command of the kind that may take several slices. */
export function evaluateSliced(parts: Store, request: Request, run: Run): Sliced<Response> {
  return SLICED_HANDLERS[request.case as SlicedCase](parts, request.value as never, run);
}

/** Makes reads below the revision fail. The rows are removed later. */
function evaluateCompaction(mvcc: Mvcc, { revision }: CompactionRequest): CompactionResponse {
  mvcc.compactTo(Number(revision));
  return create(CompactionResponseSchema);
}
