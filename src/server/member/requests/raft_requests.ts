import { type Caller, INTERNAL } from '../../../shared/api/auth/caller.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import {
  type CommandRequest,
  hasIncrement,
  isLarger,
  isUrgent,
  needsDeadlines,
  requestBytes,
  type SentRequest,
  setsDeadline,
} from '../../../shared/api/command.ts';
import { hasClass, isRefusal } from '../../../shared/api/errors/classify.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { Idempotency } from '../../../shared/api/gen/command_pb.ts';
import { type IdempotencyKey, isDefinite, REPEAT_MS_MAX } from '../../../shared/api/idempotency.ts';
import { writesOf } from '../../../shared/api/txn_operations.ts';
import { withinQuota } from '../../../shared/config/disk.ts';
import { isEnabled, levelOf } from '../../../shared/config/features.ts';
import { READ_LEASE_WAIT_MS_MAX } from '../../../shared/config/reads/read_lease.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { NO_SPACE } from '../../state/alarm.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { authorize } from '../../state/auth/command_rules.ts';
import type { VersionInfo } from '../../state/cluster_version.ts';
import { STALE_TERM } from '../../state/entry.ts';
import { IdempotencyDigests } from '../../state/idempotency/digests.ts';
import type { MembershipChange } from '../../state/member_commands.ts';
import { isReadOnlyTxn } from '../../state/mvcc/txn.ts';
import { SEALED } from '../../state/seal.ts';
import type { Authentication } from '../auth/authentication.ts';
import { isOldRevision } from '../auth/authentication.ts';
import type { MemberEnvironment } from '../environment.ts';
import { awaitVersion } from '../maintenance/await_version.ts';
import type { Quota } from '../maintenance/quota.ts';
import type { KeyExpirer } from '../raft_node/key_expirer.ts';
import type { Node } from '../raft_node/node.ts';
import type { MayPass } from '../raft_node/pending_reads.ts';
import type { ProposalOutcome } from '../raft_node/proposals.ts';
import { hasLostLeader } from '../raft_node/wake_election.ts';
import type { SealKeeper } from '../read_lease/seal_keeper.ts';
import { GuestLeases } from './guest_leases.ts';

/** How often a call is proposed, if a change of users or roles is applied before it each time. */
const AUTH_ATTEMPTS_MAX = 8;

/** Without one of these, the member rejects some writes or drops their idempotency keys. */
const WRITE_FEATURES = ['idempotencyKeys', 'increment', 'deadlines'] as const;

/** What needs a confirmed read index. */
export type ReadKind = 'read' | 'keepalive' | 'login';

/** A write keeps the request as the client sent it, from which its digests are made. */
type Proposed = CommandRequest & { readonly sent?: SentRequest };

const NEVER_MS = Number.NEGATIVE_INFINITY;

/** Called once, with the result of applying the write (never an error result) or with an error. */
export type ProposalCallback = (outcome: ProposalOutcome) => void;

/** What a write with an idempotency key has, also if its result comes from the record. */
export type WriteResult = Pick<ApplyResult, 'response' | 'refusal' | 'revision' | 'firstRevision'>;

export type WriteCallback = (outcome: ProposalOutcome<WriteResult>) => void;

/**
 * Passes the clients' requests to the node: checks them, sets their deadlines, translates timeouts,
 * and retries when permissions have changed in between or read leases have ended. It uses
 * callbacks, because one turn may complete hundreds of requests of a session; the services wrap
 * them in promises.
 */
export class RaftRequests {
  /** When this member last had a request of each kind, which restarts the idle time. */
  readonly lastMs = { write: NEVER_MS, read: NEVER_MS, keepalive: NEVER_MS, login: NEVER_MS };
  readonly guestLeases: GuestLeases;
  readonly #config: MemberConfig;
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #authentication: Authentication;
  readonly #quota: Quota;
  readonly #sealKeeper: SealKeeper;
  readonly #keyExpirer: KeyExpirer;
  #digests: IdempotencyDigests | null = null;
  #hasWarned = false;

  constructor(
    environment: MemberEnvironment,
    node: Node,
    authentication: Authentication,
    quota: Quota,
    sealKeeper: SealKeeper,
    keyExpirer: KeyExpirer,
  ) {
    this.guestLeases = new GuestLeases(environment, node);
    this.#config = environment.config;
    this.#environment = environment;
    this.#node = node;
    this.#authentication = authentication;
    this.#quota = quota;
    this.#sealKeeper = sealKeeper;
    this.#keyExpirer = keyExpirer;
  }

  /** Replicates a command and applies it. @throws EtcdError when it is rejected at once */
  propose(request: Proposed, context: CallContext, ended: ProposalCallback): void {
    this.#checkLeader(context);
    if (isLarger(request, this.#config.requestBytesMax)) throw EtcdError.of('requestTooLarge');
    const caller = this.#authentication.access.caller(context);
    if (this.#node.machine.auth.enabled && caller.username === '') throw EtcdError.of('userEmpty');
    const done = this.#withinShare(request, context, ended);
    this.lastMs.write = this.#environment.nowMs();
    if (this.#quota.admits(request)) {
      return this.#proposeAs(caller, request, context, done, this.lastMs.write);
    }
    this.#awaitRoom(caller, request, context, done, this.lastMs.write);
  }

  /**
   * Like `propose`, for the one write that a call consists of, which may have an idempotency key.
   * @param sent the request as the client sent it
   */
  write(
    request: CommandRequest,
    sent: SentRequest,
    context: CallContext,
    done: WriteCallback,
  ): void {
    if (!context.idempotency?.since || this.#node.soft.role === 'leader') {
      return this.#writeWhenKnown(request, sent, context, done);
    }
    // A leader that is silent may have sent the first attempt. A read does not wait for it.
    let isOver = false;
    const end: WriteCallback = (outcome) => {
      if (isOver) return;
      isOver = true;
      done(outcome);
    };
    this.#writeWhenKnown(request, sent, context, end);
    const recall = async (): Promise<void> => {
      await this.#catchUp(context);
      const first = isOver ? null : this.#recorded(request, sent, context);
      if (first?.error && isDefinite(first.error.code)) end({ error: first.error });
      if (!first?.response) return;
      const { response, firstRevision = null } = first;
      const { revision } = this.#node.machine;
      end({ result: { response, firstRevision, revision, refusal: null } });
    };
    // The proposal reports every failure.
    recall().catch((error) => {
      if (!(error instanceof EtcdError)) throw error;
    });
  }

  #writeWhenKnown(
    request: CommandRequest,
    sent: SentRequest,
    context: CallContext,
    done: ProposalCallback,
  ): void {
    const isIncrement = hasIncrement(request);
    const needsLevel = isIncrement || setsDeadline(request);
    if (!needsLevel && !context.idempotency) return this.propose(request, context, done);
    const isSettled = ({ version, featureLevel, downgradeTarget }: VersionInfo) =>
      version !== null &&
      (!isIncrement || isEnabled('increment', featureLevel) || downgradeTarget !== null);
    const { machine } = this.#node;
    const isKnown = isSettled(machine.version);
    if (isKnown && (needsLevel || machine.supports('idempotencyKeys'))) {
      return this.#write(request, sent, context, done);
    }
    (isKnown ? this.#catchUp(context) : awaitVersion(this.#environment, this.#node, isSettled))
      .then(() => this.#write(request, sent, context, done))
      .catch((error: EtcdError) => done({ error }));
  }

  /**
   * Looks in the idempotency record for a write that has failed, because an earlier attempt may
   * have been applied. A client takes a lack of space as final, so the member first catches up.
   * @param request as the client sent it
   * @returns the result of that attempt, or null @throws EtcdError if the member cannot tell
   */
  async recall(request: CommandRequest, context: CallContext, error: EtcdError) {
    const key = context.idempotency;
    if (!key || !this.#node.machine.supports('idempotencyKeys')) return null;
    if (request.case === 'txn' && isReadOnlyTxn(request.value)) return null;
    const isFinal = error.code === Code.resourceExhausted && !isRefusal(error.message);
    if (isFinal) await this.#catchUp(context);
    const first = this.#recorded(request, request.value as SentRequest, context);
    // The key of another request says nothing about this one, whose error a client may act on.
    return first?.error?.code === Code.invalidArgument ? null : first;
  }

  /**
   * Whether the keys alone would decide the result of this write in the current state, and not a
   * limit, an alarm, the feature level, a permission or an earlier attempt.
   */
  wouldEvaluate(request: CommandRequest, context: CallContext): boolean {
    const { machine } = this.#node;
    if (machine.alarms().length > 0 || !this.#quota.admits(request)) return false;
    if (isLarger(request, this.#config.requestBytesMax)) return false;
    if (!WRITE_FEATURES.every((feature) => machine.supports(feature))) return false;
    try {
      authorize(machine.authorizer, this.#authentication.access.caller(context), request);
      return this.#recorded(request, request.value as SentRequest, context) === null;
    } catch (error) {
      if (error instanceof EtcdError) return false;
      throw error;
    }
  }

  #recorded(request: CommandRequest, sent: SentRequest, context: CallContext) {
    const { machine } = this.#node;
    if (!context.idempotency || !machine.supports('idempotencyKeys')) return null;
    const idempotency = this.#digestsOf(context.idempotency, sent, context);
    const caller = this.#authentication.access.caller(context);
    return machine.recall(caller, request, idempotency, this.#environment.wallClockMs());
  }

  /** Proposes a command of the member itself, without the checks for clients. */
  proposeOwn(request: CommandRequest, context: CallContext, done: ProposalCallback): void {
    this.#proposeAs(INTERNAL, request, context, done, this.#environment.nowMs());
  }

  /** Changes the membership, on the leader. @throws EtcdError when it is rejected at once */
  reconfigure(request: MembershipChange, context: CallContext, done: ProposalCallback): void {
    const node = this.#node;
    this.#checkLeader(context);
    node.machine.authorizer.checkAdmin(this.#authentication.access.caller(context));
    node.proposeConfChange(request, this.#timeoutMs(context), (outcome) => {
      const error = outcome.error ?? outcome.result.error;
      done(error ? { error: this.#timedOut(context, error) } : outcome);
    });
  }

  /**
   * Calls back without an error once the local state contains every write that completed before the
   * call (linearizability). @throws EtcdError
   */
  readBarrier(
    context: CallContext,
    done: (error: EtcdError | null) => void,
    kind: ReadKind = 'read',
    mayStayAsleep = false,
    mayPass?: MayPass,
  ): void {
    this.#checkLeader(context);
    this.lastMs[kind] = this.#environment.nowMs();
    const end = (error: EtcdError | null) => done(error && this.#timedOut(context, error));
    this.#node.barrier(this.#timeoutMs(context), end, mayStayAsleep, mayPass);
  }

  /**
   * Precedes a write that may lose its key. The record refuses the repeat of such a write only if
   * the feature level has risen after the call began, and a member that lags cannot tell that.
   */
  #catchUp(context: CallContext): Promise<void> {
    return new Promise((resolve, reject) =>
      this.readBarrier(context, (error) => (error ? reject(error) : resolve())),
    );
  }

  #write(
    request: CommandRequest,
    sent: SentRequest,
    context: CallContext,
    done: ProposalCallback,
  ): void {
    const { machine } = this.#node;
    const key = context.idempotency;
    if (!machine.supports('increment') && hasIncrement(request)) {
      throw EtcdError.of('incrementUnsupported');
    }
    if (!machine.supports('deadlines') && needsDeadlines(request)) {
      // A client with a fallback gets the answer of an earlier release: see api/deadline.ts.
      const isGuarded = writesOf(request).some(
        (write) => 'ignoreLease' in write && write.ignoreLease,
      );
      throw EtcdError.of(isGuarded ? 'leaseProvided' : 'deadlinesUnsupported');
    }
    if (!machine.supports('ensureTtl')) this.#warnOfEnsureTtl(request);
    const idempotency = key && this.#digestsOf(key, sent, context);
    if (key && !machine.supports('idempotencyKeys')) {
      if (key.since > 0) throw EtcdError.of('idempotencyKeyForgotten');
      // As a member of an earlier release would.
      return this.propose(request, context, done);
    }
    this.propose({ ...request, idempotency, sent }, context, (outcome) => {
      // A downgrade has overtaken the command, which had no effect.
      const isOvertaken = outcome.error === STALE_TERM.error;
      done(isOvertaken ? { error: EtcdError.of('notCapable') } : outcome);
    });
  }

  /** An error would stop a rate limit that works, for the days after an upgrade or a downgrade. */
  #warnOfEnsureTtl(request: CommandRequest): void {
    if (this.#hasWarned) return;
    this.#hasWarned = writesOf(request).some((write) => 'ensureTtl' in write && write.ensureTtl);
    if (!this.#hasWarned) return;
    const level = `feature level ${levelOf('ensureTtl')}: \`edgetcd doctor\` says when that begins`;
    this.#environment.log(
      'warn',
      `an increment has ensure_ttl, which has no effect below ${level}`,
    );
  }

  /** Counts the leases of a guest's command until it ends. @throws EtcdError */
  #withinShare(request: Proposed, context: CallContext, done: ProposalCallback): ProposalCallback {
    const count = this.guestLeases.isGuest(context) ? this.guestLeases.countIn(request) : 0;
    if (count === 0) return done;
    const release = this.guestLeases.reserve(count);
    return (outcome) => {
      release();
      done(outcome);
    };
  }

  #digestsOf(key: IdempotencyKey, sent: SentRequest, context: CallContext): Idempotency {
    const caller = this.#authentication.access.caller(context);
    const isShared = caller.sponsor && !this.#node.machine.supports('sponsorKeys');
    this.#digests ??= new IdempotencyDigests(
      withinQuota(this.#config.memory, this.#config.quotaBackendBytes).idempotencyBytesMax,
    );
    const isTooEarly =
      key.identity && !key.identity.isRequired && !this.#node.machine.supports('writeIdentity');
    const known = isTooEarly ? { ...key, identity: undefined } : key;
    return this.#digests.of(known, isShared ? { ...caller, sponsor: undefined } : caller, sent);
  }

  #proposeAs(
    caller: Caller,
    request: Proposed,
    context: CallContext,
    done: ProposalCallback,
    startMs: number,
    attempt = 1,
  ): void {
    const onOutcome = (outcome: ProposalOutcome): void => {
      const error = outcome.error ?? outcome.result.error;
      if (!error) return done(outcome);
      if (error === SEALED) {
        return this.#keep(request, context, startMs, done, () =>
          this.#proposeAs(caller, request, context, done, startMs, attempt),
        );
      }
      // Another member has raised the alarm since this one admitted the command.
      if (error === NO_SPACE && this.#quota.isDisarmable) {
        return this.#awaitRoom(caller, request, context, done, startMs);
      }
      // Users or roles have changed since the proposal, so the caller is authenticated again.
      const { access } = this.#authentication;
      const isUnnamed = caller.username === '' && EtcdError.is(error, 'userEmpty');
      const isStale = isOldRevision(error) || (isUnnamed && this.#node.machine.auth.enabled);
      const again = isStale && !caller.internal && access.canRefresh(context);
      if (!again || attempt >= AUTH_ATTEMPTS_MAX) {
        return done({ error: this.#timedOut(context, error) });
      }
      try {
        // The digests of an idempotency key depend on the user, whom the caller has only now.
        const sent = isUnnamed && request.sent;
        if (sent) return this.#write(request, sent, context, done);
        this.#proposeAs(access.caller(context), request, context, done, startMs, attempt + 1);
      } catch (invalid) {
        if (!(invalid instanceof EtcdError)) throw invalid;
        done({ error: invalid });
      }
    };
    // The node adds its own timeout, from the moment at which the write has its turn.
    const timeoutMs = Math.min(context.timeoutMs ?? limits.assumedTimeoutMs, REPEAT_MS_MAX);
    const leftMs = Math.max(0, startMs + timeoutMs - this.#environment.nowMs());
    this.#keyExpirer.propose(request, leftMs, onOutcome, caller);
  }

  #awaitRoom(
    caller: Caller,
    request: CommandRequest,
    context: CallContext,
    done: ProposalCallback,
    startMs: number,
  ): void {
    const check = () => {
      // Users or roles may have changed during the wait.
      const current = this.#authentication.access.caller(context);
      authorize(this.#node.machine.authorizer, current, request);
    };
    this.#quota.awaitRoom(request, check, (refusal) => {
      const leftMs = startMs + this.#timeoutMs(context) - this.#environment.nowMs();
      const error = refusal ?? (leftMs > 0 ? null : EtcdError.of('timeout'));
      if (error) done({ error: this.#timedOut(context, error) });
      else this.#proposeAs(caller, request, context, done, startMs);
    });
  }

  /** The wait for read leases counts towards the client's deadline, but not the server's own. */
  #keep(
    request: CommandRequest,
    context: CallContext,
    startMs: number,
    done: ProposalCallback,
    proposeAgain: () => void,
  ): void {
    const ownMs = requestTimeoutMs(this.#config.electionTimeoutMs) + READ_LEASE_WAIT_MS_MAX;
    const deadlineMs = startMs + Math.min(ownMs, context.timeoutMs ?? ownMs);
    const ended = (error: EtcdError | null) => {
      if (error) done({ error: this.#timedOut(context, error) });
      else proposeAgain();
    };
    const bytes = requestBytes(request);
    this.#sealKeeper.keep({ bytes, deadlineMs, isUrgent: isUrgent(request), done: ended });
    context.onKept?.();
  }

  #checkLeader({ requireLeader }: CallContext): void {
    if (requireLeader && hasLostLeader(this.#node)) throw EtcdError.of('noLeader');
  }

  /** The server's own timeout, or the client's if that is shorter. */
  #timeoutMs({ timeoutMs }: CallContext): number {
    const own = requestTimeoutMs(this.#config.electionTimeoutMs);
    return timeoutMs === null ? own : Math.max(0, Math.min(own, timeoutMs));
  }

  /**
   * Replaces a timeout by gRPC's deadline error if the client's own deadline was the shorter one.
   */
  #timedOut({ timeoutMs }: CallContext, error: EtcdError): EtcdError {
    const own = requestTimeoutMs(this.#config.electionTimeoutMs);
    const late = hasClass(error.message, 'timedOut');
    return late && timeoutMs !== null && timeoutMs < own ? EtcdError.of('deadlineExceeded') : error;
  }
}
