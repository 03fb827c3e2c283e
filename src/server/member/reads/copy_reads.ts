import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import {
  type Copy,
  type Freshness,
  mayAnswer,
  reachesFloor,
  type Source,
} from '../../../shared/api/freshness.ts';
import type { RangeRequest } from '../../../shared/api/gen/rpc_pb.ts';
import type { KeyRequest } from '../../state/deadlines/overdue.ts';
import type { Authentication } from '../auth/authentication.ts';
import { idToUint64 } from '../identity.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';
import type { SealKeeper } from '../read_lease/seal_keeper.ts';
import type { Call } from '../requests/service.ts';

/** A member or a replica. */
interface Reader {
  readonly source: Source;
  readonly environment: ReaderEnvironment;
  readonly node: ReaderNode;
  readonly authentication: Pick<Authentication, 'access'>;
  readonly sealKeeper: Pick<SealKeeper, 'leaseWanted'>;
  beforeRead(
    request: KeyRequest,
    context: CallContext,
    done: (late: EtcdError | null) => void,
  ): void;
  meetsOverdue(request: KeyRequest): boolean;
}

/** A read with a freshness. */
export interface CopyRead<T extends Message> {
  readonly wanted: Freshness;
  readonly call: Call<T>;
  /** Reads the current state, with the caller's permissions. @throws EtcdError */
  readonly state: () => T | Promise<T>;
  readonly request: KeyRequest;
}

/**
 * An overdue timer holds the clock only until it has run. So a read waits this often for a
 * millisecond before it takes a read index, which may cross an ocean.
 */
const CLOCK_WAITS_MAX = 3;

/**
 * Serves the reads that name a bound, a floor or a read lease. The copy answers alone if it has a
 * proof that is young enough. Otherwise the read takes a read index, which is the next proof.
 */
export class CopyReads {
  readonly #reader: Reader;
  readonly #clusterId: string;
  /** The reads that only lack a trusted reading of the clock. */
  #waiting: CopyRead<Message>[] = [];
  #isTimerSet = false;

  constructor(reader: Reader) {
    this.#reader = reader;
    this.#clusterId = String(idToUint64(reader.environment.identity.clusterId));
  }

  /** Ends the call, now or later. It never throws. */
  serve<T extends Message>(typed: CopyRead<T>): void {
    const read = typed as CopyRead<Message>;
    const { environment } = this.#reader;
    const trustedMs = environment.trustedNowMs();
    if (trustedMs !== null) {
      this.#release(trustedMs);
      this.#decide(read, trustedMs);
    } else if (mayAnswer(read.wanted, this.#copy(read, this.#ageMs(environment.nowMs())))) {
      this.#waiting.push(read);
      if (!this.#isTimerSet) this.#waitForClock(CLOCK_WAITS_MAX);
    } else {
      this.#prove(read);
    }
  }

  #waitForClock(waits: number): void {
    const { environment } = this.#reader;
    this.#isTimerSet = true;
    environment.setTimer(() => {
      this.#isTimerSet = false;
      if (this.#waiting.length === 0) return;
      const trustedMs = environment.trustedNowMs();
      if (trustedMs === null && waits > 1) this.#waitForClock(waits - 1);
      else this.#release(trustedMs);
    }, 1);
  }

  #release(trustedMs: number | null): void {
    if (this.#waiting.length === 0) return;
    for (const read of this.#waiting.splice(0)) this.#decide(read, trustedMs);
  }

  #decide(read: CopyRead<Message>, trustedMs: number | null): void {
    const ageMs = this.#ageMs(trustedMs);
    if (!mayAnswer(read.wanted, this.#copy(read, ageMs))) return this.#prove(read);
    if (this.#reader.meetsOverdue(read.request)) return this.#prove(read);
    let ready: (Message | Promise<Message>)[];
    try {
      ready = [this.#answer(read, ageMs)];
    } catch {
      // The caller may have got its permission, or the store its revision, after the proof.
      return this.#prove(read);
    }
    // A response that finds no room is dropped, and read again later.
    read.call.read(() => ready.pop() ?? this.#answer(read, ageMs));
  }

  /** The read index is requested after the read has arrived, so the age is 0 by any clock. */
  #prove(read: CopyRead<Message>): void {
    const { call } = read;
    try {
      this.#reader.beforeRead(read.request, call.context, (late) =>
        late ? call.fail(late) : call.read(() => this.#answer(read, 0)),
      );
    } catch (error) {
      call.fail(error);
    }
  }

  /** The permissions come first, so that only a user learns about revisions. @throws EtcdError */
  #answer(read: CopyRead<Message>, ageMs: number): Message | Promise<Message> {
    const { call, wanted, state } = read;
    const keys = rangeOf(read);
    const response = state();
    // No caller may be left for the end of a long read.
    if (response instanceof Promise) response.catch(() => {});
    const copy = this.#copy(read, ageMs);
    if (!reachesFloor(wanted, copy)) throw EtcdError.of('floorNotReached');
    const lacksLease = wanted.isLeased && keys && copy.readLeaseMs === 0;
    const { node, sealKeeper } = this.#reader;
    if (lacksLease && node.machine.seal.coversRange(keys)) sealKeeper.leaseWanted();
    call.provenance = { ...copy, source: this.#reader.source, ...this.#credential(call.context) };
    return response;
  }

  #credential(context: CallContext): { credentialMs?: number } {
    const credentialMs = this.#reader.authentication.access.remainingMs(context);
    return credentialMs === null ? {} : { credentialMs };
  }

  #ageMs(nowMs: number | null): number {
    const { proofs, machine } = this.#reader.node;
    return proofs.ageMs(machine.appliedIndex, nowMs);
  }

  #copy(read: CopyRead<Message>, ageMs: number): Copy {
    const keys = rangeOf(read);
    const { revision, seal } = this.#reader.node.machine;
    const readLeaseMs = keys ? seal.readLeaseMs(keys) : 0;
    return { clusterId: this.#clusterId, revision, ageMs, readLeaseMs };
  }
}

/** Only a range gets a read lease. */
function rangeOf({ request }: CopyRead<Message>): RangeRequest | null {
  return request.case === 'requestRange' ? request.value : null;
}
