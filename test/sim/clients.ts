import type { ProposalOutcome } from '../../src/server/member/raft_node/proposals.ts';
import type { ApplyResult } from '../../src/server/state/apply_result.ts';
import { type Caller, INTERNAL } from '../../src/shared/api/auth/caller.ts';
import { EtcdError } from '../../src/shared/api/errors/error.ts';
import type { RangeRequest } from '../../src/shared/api/gen/rpc_pb.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import type { Cluster } from './cluster.ts';
import type { Instance } from './instance.ts';
import { isWhole } from './plan.ts';
import { chance, exponential, pick } from './random.ts';
import { Requests, type WriteRequest } from './requests.ts';
import { USERS } from './users.ts';
import type { World } from './world.ts';

/** The start of an operation, and the log position that it must not precede. */
export interface Begun {
  readonly floor: number;
  readonly atUs: number;
}

/** Receives the events of operations. The checkers decide whether they are valid. */
export interface OperationObserver {
  begins(instance: Instance): Begun;
  writeAnswered(begun: Begun, request: WriteRequest, result: ApplyResult): void;
  writeRefused(error: EtcdError): void;
  /** The instance's machine serves a range; `begun` is null for a serializable one. */
  reads(instance: Instance, begun: Begun | null, request: RangeRequest, caller: Caller): void;
}

/**
 * The clients of a cluster. Each performs one operation after another, at members of its choice.
 */
export class Clients {
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #observer: OperationObserver;
  readonly #prng: Prng;
  readonly #requests: Requests;
  #stopped = false;
  /** Operations whose outcome no client knows yet. */
  #open = 0;

  constructor(world: World, cluster: Cluster, observer: OperationObserver) {
    this.#world = world;
    this.#cluster = cluster;
    this.#observer = observer;
    this.#prng = world.fork();
    this.#requests = new Requests(
      this.#prng,
      world.plan.keys,
      world.plan.profile === 'plain' && !isWhole(world.plan) ? 60 : 3,
    );
  }

  start(): void {
    for (let i = 0; i < this.#world.plan.clients; i++) this.#think();
  }

  /** Starts no new operations. Pending ones continue. */
  stop(): void {
    this.#stopped = true;
  }

  get openCount(): number {
    return this.#open;
  }

  #think(): void {
    this.#world.afterLull(exponential(this.#prng, this.#world.plan.thinkMs), () => {
      if (!this.#stopped) this.#operate();
    });
  }

  #operate(): void {
    const instance = this.#choose();
    if (instance === null) return this.#think();
    const end = this.#begin(instance);
    const kind = this.#prng.next();
    const writeShare = this.#world.plan.profile === 'sleep' ? 0.3 : 0.6;
    if (kind < writeShare) this.#propose(instance, this.#requests.write(), this.#timeoutMs(), end);
    else if (kind < 0.85) this.#barrier(instance, this.#requests.range(), this.#timeoutMs(), end);
    else this.#readSerializable(instance, end);
  }

  /** Any member, with a preference for members that consider themselves leader, rightly or not. */
  #choose(): Instance | null {
    const member = pick(this.#prng, this.#cluster.members);
    if (!chance(this.#prng, 0.3)) return member.current;
    const { leaders } = this.#cluster;
    return leaders.length > 0 ? pick(this.#prng, leaders) : member.current;
  }

  /**
   * Counts the operation as pending until it completes, its instance dies, or it is long overdue.
   */
  #begin(instance: Instance): () => void {
    let ended = false;
    this.#open += 1;
    const end = () => {
      if (ended) return;
      ended = true;
      this.#open -= 1;
      this.#think();
    };
    const giveUp = () => {
      if (ended) return;
      // A dead instance sends no response, and the client's connection is lost.
      if (!instance.alive) {
        this.#world.coverage.add('writesUnknown');
        return end();
      }
      this.#world.after(this.#world.plan.requestTimeoutMs, giveUp);
    };
    this.#world.after(this.#world.plan.requestTimeoutMs, giveUp);
    return end;
  }

  #propose(
    instance: Instance,
    request: WriteRequest,
    timeoutMs: number,
    done: (error: EtcdError | null) => void,
    caller: Caller = this.#caller(instance),
  ): void {
    const propose = () => {
      const begun = this.#observer.begins(instance);
      const answered = ({ result, error }: ProposalOutcome) => {
        if (result !== undefined) {
          this.#requests.sawRevision(result.revision);
          this.#observer.writeAnswered(begun, request, result);
        } else this.#observer.writeRefused(error);
        done(error ?? null);
      };
      const term = this.#onlyInTerm(instance, request);
      instance.node.propose(request, timeoutMs, answered, term, caller);
    };
    const refuse = () => done(EtcdError.of('stopped'));
    instance.serve('proposes', request.case ?? '', propose, refuse);
  }

  #barrier(
    instance: Instance,
    request: RangeRequest,
    timeoutMs: number,
    done: (error: EtcdError | null) => void,
  ): void {
    const ask = () => {
      const begun = this.#observer.begins(instance);
      const confirmed = (error: EtcdError | null) => {
        if (error === null) this.#observer.reads(instance, begun, request, this.#caller(instance));
        else this.#world.coverage.add('readsRefused');
        done(error);
      };
      // The checker knows no deadlines, so even a read of the long entry's keys may pass.
      instance.node.barrier(
        timeoutMs,
        confirmed,
        true,
        instance.earlyReads?.read(() => true),
      );
    };
    instance.serve('reads', null, ask, () => done(EtcdError.of('stopped')));
  }

  /** Proposes a command as a client's write; by default in the name of the member itself. */
  command(
    instance: Instance,
    request: WriteRequest,
    done: (error: EtcdError | null) => void,
    caller: Caller = INTERNAL,
  ): void {
    this.#propose(instance, request, this.#world.plan.requestTimeoutMs, done, caller);
  }

  /** A user with the current credentials. Some clients use older credentials. */
  callerAt(instance: Instance, username: string): Caller {
    const revision = instance.running ? instance.node.machine.auth.revision : 1;
    const age = chance(this.#prng, 0.1) ? 1 : 0;
    return {
      username,
      subject: '',
      authRevision: BigInt(Math.max(1, revision - age)),
      internal: false,
    };
  }

  /** Performs one write, and calls `done` with its outcome. */
  writeOnce(instance: Instance, done: (error: EtcdError | null) => void): void {
    const request: WriteRequest = { case: 'put', value: this.#requests.put() };
    this.#propose(instance, request, this.#world.plan.requestTimeoutMs, done);
  }

  /** Performs one linearizable read, and calls `done` with its outcome. */
  readOnce(
    instance: Instance,
    request: RangeRequest,
    done: (error: EtcdError | null) => void,
  ): void {
    this.#barrier(instance, request, this.#world.plan.requestTimeoutMs, done);
  }

  #readSerializable(instance: Instance, end: () => void): void {
    const read = () => {
      this.#observer.reads(instance, null, this.#requests.range(), this.#caller(instance));
      end();
    };
    instance.serve('reads here', null, read, end);
  }

  /**
   * Binds the command to the term, as a leader does when it expires a lease: it has no effect once
   * another member leads.
   */
  #onlyInTerm(instance: Instance, request: WriteRequest): number {
    return request.case === 'leaseRevoke' ? instance.node.soft.term : 0;
  }

  /** In a run with authentication, one of the users; otherwise the member itself. */
  #caller(instance: Instance): Caller {
    if (this.#world.plan.profile !== 'auth') return INTERNAL;
    return this.callerAt(instance, pick(this.#prng, ['root', '', ...USERS]));
  }

  #timeoutMs(): number {
    const { requestTimeoutMs } = this.#world.plan;
    return chance(this.#prng, 0.2)
      ? intBetween(this.#prng, 1, Math.ceil(requestTimeoutMs / 10))
      : requestTimeoutMs;
  }
}
