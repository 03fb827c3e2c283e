import type { Caller } from '../../../src/shared/api/auth/caller.ts';
import {
  FLOOR_STALENESS_MS,
  type Freshness,
  type Provenance,
} from '../../../src/shared/api/freshness.ts';
import type { RangeRequest, RangeResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import { readLeaseWaitMs } from '../../../src/shared/config/reads/read_lease.ts';
import { readRefusal } from '../model/auth.ts';
import { type ModelSeal, NO_PREFIXES } from '../model/seal.ts';
import { clockRatesOf } from '../plan.ts';
import { holds } from '../violation.ts';
import type { World } from '../world.ts';
import type { CommittedLog } from './committed_log.ts';
import { differenceBetween } from './state.ts';

/** Each of four clocks on the way of a response rounds to whole milliseconds. */
const ROUNDING_MS = 4;

/** A read as its client has sent it. */
export interface SentRead {
  readonly reader: string;
  readonly sentUs: number;
  readonly user: string;
  readonly request: RangeRequest;
  /** Undefined: a default read. */
  readonly wanted: Freshness | undefined;
}

/**
 * F1 to F7, checked on the responses that clients receive. A write counts from when the first
 * member has applied it, which is before any client can know of it. The rules are written again
 * here, and do not use `mayAnswer`.
 */
export class FreshnessChecker {
  readonly #world: World;
  readonly #log: CommittedLog;
  readonly #rates: { readonly slowest: number; readonly fastest: number };
  /** By index, less one. */
  readonly #appliedUs = [0];
  #seal: ModelSeal = NO_PREFIXES;
  #closingUs = 0;

  constructor(world: World, log: CommittedLog) {
    this.#world = world;
    this.#log = log;
    this.#rates = clockRatesOf(world.plan);
    log.onCommit(() => this.#sealChanged(log.model.seal));
  }

  /** A member has applied the entries up to this index. */
  applied(index: number): void {
    while (this.#appliedUs.length < index) this.#appliedUs.push(this.#world.nowUs);
  }

  answered(read: SentRead, response: RangeResponse, provenance: Provenance | undefined): void {
    const { reader, wanted, sentUs } = read;
    const revision = Number(response.header?.revision);
    const story = `${reader} gets ${JSON.stringify(provenance ?? revision)} for ${JSON.stringify(wanted)}`;
    if (wanted === undefined) {
      this.#world.coverage.add('linearizableReads');
      return this.#checkState(read, response, this.#indexAt(sentUs), 'R1', story);
    }
    holds(provenance?.revision === revision, 'F3', () => `${story}, with revision ${revision}`);
    this.#checkPromises(wanted, provenance, story);
    const { ageMs, source, readLeaseMs } = provenance;
    this.#world.coverage.add(`readsFrom ${source}`);
    const trueAgeMs = ageMs === 0 && source !== 'isolate' ? 0 : ageMs + ROUNDING_MS;
    const provenIndex = this.#indexAt(sentUs - (trueAgeMs / this.#rates.slowest) * 1000);
    this.#checkState(read, response, provenIndex, 'F2', story);
    if (!wanted.isLeased || source === 'stale') return;
    if (readLeaseMs > 0 && ageMs > 0) this.#world.coverage.add(`leasedReadsFrom ${source}`);
    if (this.#world.plan.edge?.isWithinMargin) this.#checkLeased(read, response, story);
  }

  /** F5: only the present permissions refuse a read. */
  denied(read: SentRead): void {
    this.#world.coverage.add('nearReadsDenied');
    const isDenied = this.#since(this.#indexAt(read.sentUs)).some((at) => !this.#allows(read, at));
    holds(isDenied, 'F5', () => `${read.reader} is refused although ${read.user} may read`);
  }

  /** F3: what a response states is within what its request allows. */
  #checkPromises(wanted: Freshness, provenance: Provenance, story: string): void {
    const { maxStalenessMs, minRevision: floor, isLeased, staleIfErrorMs = 0 } = wanted;
    const { ageMs, readLeaseMs, source, clusterId, revision } = provenance;
    const usualMs = Math.min(maxStalenessMs ?? Infinity, isLeased ? readLeaseMs : Infinity);
    const boundMs = Number.isFinite(usualMs) ? usualMs : FLOOR_STALENESS_MS;
    holds(ageMs <= (source === 'stale' ? staleIfErrorMs : boundMs), 'F3', () => story);
    const reaches = !floor || (floor.clusterId === clusterId && floor.revision <= revision);
    holds(reaches, 'F4', () => story);
  }

  /** The response is the model's at its revision, from this index on, and the user may see it. */
  #checkState(read: SentRead, response: RangeResponse, from: number, rule: string, story: string) {
    const revision = Number(response.header?.revision);
    const { revision: due } = this.#log.momentAt(from);
    holds(revision >= due, rule, () => `${story}, but ${due} was applied before`);
    const indexes = this.#since(from).filter((at) => this.#log.momentAt(at).revision === revision);
    const [first] = indexes;
    holds(first !== undefined, 'R7', () => `${story}, a revision that is not committed`);
    const difference = this.#difference(read, response, first);
    holds(difference === null, 'R7', () => `${story}: ${difference}`);
    const isAllowed = indexes.some((at) => this.#allows(read, at));
    holds(isAllowed, 'F5', () => `${story}, which ${read.user} may not read`);
  }

  /** F1: the keys and values are those of some moment of the call. */
  #checkLeased(read: SentRead, response: RangeResponse, story: string): void {
    const moments = this.#since(this.#indexAt(read.sentUs));
    const isPresent = moments.some((at) => this.#difference(read, response, at) === null);
    holds(isPresent, 'F1', () => `${story}, but its keys had changed before`);
  }

  /** F7: a seal opens only after the wait. F6 follows from S5: the model refuses such writes. */
  #sealChanged(seal: ModelSeal): void {
    const { nowUs, coverage } = this.#world;
    const before = this.#seal;
    this.#seal = seal;
    if (seal.phase === before.phase) return;
    if (seal.phase === 'closing') this.#closingUs = nowUs;
    if (seal.phase !== 'open') return;
    coverage.add('sealsOpened');
    const waitedMs = (nowUs - this.#closingUs) / 1000;
    const dueMs = (readLeaseWaitMs(before.durationMs) - 1) / this.#rates.fastest;
    holds(waitedMs >= dueMs, 'F7', () => `the seal opens after ${waitedMs} ms, not ${dueMs}`);
  }

  #difference({ request }: SentRead, response: RangeResponse, index: number): string | null {
    const expected = this.#log.model.range(request, this.#log.momentAt(index));
    return differenceBetween(expected, { response, error: null });
  }

  #allows({ user, request }: SentRead, index: number): boolean {
    const { rights } = this.#log.rightsAt(index);
    return readRefusal(rights, callerOf(user, rights), request.key, request.rangeEnd) === null;
  }

  /** The last entry that a member applied before this time. */
  #indexAt(us: number): number {
    return (
      1 +
      Math.max(
        0,
        this.#appliedUs.findLastIndex((appliedUs) => appliedUs < us),
      )
    );
  }

  #since(index: number): number[] {
    return Array.from({ length: this.#log.lastIndex - index + 1 }, (_, i) => index + i);
  }
}

/** The user with a credential that is current under these rights. */
export function callerOf(username: string, rights: { readonly revision: number }): Caller {
  return { username, subject: '', authRevision: BigInt(rights.revision), internal: false };
}
