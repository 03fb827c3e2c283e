import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import type { Freshness, Provenance } from '../../src/shared/api/freshness.ts';
import {
  KV,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { differenceOf } from '../sim/model/answer.ts';
import { chance, pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { CallError, type Target } from './doors/door.ts';
import { grpcDoor } from './doors/grpc.ts';
import { jsonDoor } from './doors/json.ts';
import { sessionDoor } from './doors/session.ts';
import { type Call, fingerprinted, type History, revisionOf } from './history.ts';
import { DATA, prefixRange } from './keys.ts';
import type { Replay } from './replay.ts';
import type { Site } from './site.ts';

const STREAM = 3_401;
/** The user has no permission for this key. */
const FORBIDDEN = 'forbidden';
/** The clocks of a member, a replica and an isolate count whole milliseconds. */
const CLOCK_GRAIN_MS = 5;
/** The bounds of the manual. The test does not import the product's rule, because it checks it. */
const FLOOR_BOUND_MS = 5_000;
const FAULTS: readonly number[] = [
  ...[Code.unavailable, Code.deadlineExceeded, Code.canceled],
  Code.resourceExhausted,
];

/** A successful read that a copy may have answered. */
export interface NearRead {
  readonly name: string;
  readonly request: RangeRequest;
  readonly freshness: Freshness;
  readonly beganMs: number;
  readonly response: RangeResponse;
  readonly provenance: Provenance | undefined;
}

/** Bounded, floor and leased reads of the keys that other clients write, during one scene. */
export class NearReads {
  readonly reads: NearRead[] = [];
  readonly #site: Site;
  readonly #history: History;
  readonly #prng: Prng;
  readonly #start: Start;

  constructor(site: Site, history: History) {
    this.#site = site;
    this.#history = history;
    this.#prng = seededPrng(site.plan.seed + STREAM + history.floor);
    this.#start = { revision: history.floor, atMs: performance.now() };
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await (this.#site.plan.hasAuth && chance(this.#prng, 0.1) ? this.#trespass() : this.read());
      await sleep(intBetween(this.#prng, 0, 60));
    }
  }

  /** Few different requests, so that caches answer them. */
  async read(freshness = this.#freshness()): Promise<void> {
    const keys = chance(this.#prng, 0.7)
      ? { key: utf8(`${DATA}1`), serializable: chance(this.#prng, 0.3) }
      : { ...prefixRange(DATA), keysOnly: true };
    const read = await this.#send('user', create(KV.method.range.input, keys), freshness);
    if (!(read instanceof CallError)) this.reads.push(read);
    else holds(isFault(read), 'Y2', () => `${JSON.stringify(freshness)}: ${read.message}`);
  }

  /** @throws Violation */
  check(replay: Replay): void {
    for (const read of this.reads) checkNearRead(read, this.#history, replay, this.#start);
  }

  /** Root leaves a response in every cache, which the user must not get. */
  async #trespass(): Promise<void> {
    const request = create(KV.method.range.input, { key: utf8(FORBIDDEN) });
    const freshness = this.#freshness();
    await this.#send('root', request, freshness);
    const read = await this.#send('user', request, freshness);
    holds(read instanceof CallError, 'Y12', () => `the user reads a key of root`);
  }

  #freshness(): Freshness {
    const maxStalenessMs = pick(this.#prng, [0, 100, 1_000, 60_000]);
    // Some doors return no cluster id.
    const id = this.#history.calls.map(clusterIdOf).findLast(Boolean);
    const minRevision = id ? { clusterId: `${id}`, revision: this.#history.floor } : undefined;
    return pick(this.#prng, [
      { maxStalenessMs },
      { maxStalenessMs },
      { maxStalenessMs, minRevision },
      minRevision ? { minRevision } : { maxStalenessMs },
      { isLeased: true },
    ]);
  }

  async #send(as: 'user' | 'root', request: RangeRequest, freshness: Freshness) {
    const { members, plan } = this.#site;
    const prng = this.#prng;
    let provenance: Provenance | undefined;
    const target: Target = {
      ...this.#site.target(pick(prng, members), as, chance(prng, 0.2)),
      freshness,
      onProvenance(stated) {
        provenance = stated;
      },
    };
    const open = pick(prng, [jsonDoor, jsonDoor, sessionDoor, plan.hasGrpc ? grpcDoor : jsonDoor]);
    const door = open(target);
    const beganMs = performance.now();
    try {
      const result = await door.call(KV.method.range, request, 10_000);
      const name = `${open.name} at ${target.member ?? target.url}`;
      const response = fingerprinted(result as RangeResponse);
      return { name, request, freshness, beganMs, response, provenance } satisfies NearRead;
    } catch (error) {
      if (error instanceof CallError) return error;
      throw error;
    } finally {
      door.close();
    }
  }
}

function isFault(error: CallError): boolean {
  return FAULTS.includes(error.code) || error.isMemberGone;
}

function clusterIdOf({ result }: Call): bigint | undefined {
  return (result as { header?: ResponseHeader }).header?.clusterId;
}

/** The revision at which a scene began, and when the restore before it had ended. */
interface Start {
  readonly revision: number;
  readonly atMs: number;
}

/** Y12: a read keeps its conditions, is no older than it says, and shows a state of the model. */
export function checkNearRead(
  { name, request, freshness, beganMs, response, provenance }: NearRead,
  history: Pick<History, 'seenAtMs'>,
  replay: Replay,
  start: Start,
): void {
  const check = (isKept: boolean, fault: string) =>
    holds(isKept, 'Y12', () => {
      const asked = `${JSON.stringify(freshness)} by ${name} at ${(beganMs / 1_000).toFixed(2)} s`;
      return `the read ${asked} ${fault}: ${JSON.stringify(provenance)}`;
    });
  const revision = revisionOf(response);
  check(provenance?.revision === revision, `does not state its revision ${revision}`);
  const { ageMs = 0, readLeaseMs = 0 } = provenance ?? {};
  const { maxStalenessMs = FLOOR_BOUND_MS, minRevision, isLeased } = freshness;
  check(ageMs <= (isLeased ? readLeaseMs : maxStalenessMs), 'is beyond its bound');
  check(revision >= (minRevision?.revision ?? 0), 'is below its floor');
  // A restore raises the revision, and ends the earlier state like a write.
  const isBeforeRestore = revision < start.revision;
  const outdatedMs = isBeforeRestore ? start.atMs : history.seenAtMs(revision + 1);
  const excessMs = beganMs - ageMs - outdatedMs;
  check(excessMs <= CLOCK_GRAIN_MS, `is ${Math.ceil(excessMs)} ms older than it says`);
  if (isBeforeRestore) return;
  const moment = { revision, compactRevision: -1, treeIndex: 0 };
  const difference = differenceOf(replay.model.range(request, moment), response);
  check(difference === null, `differs from the model (${difference})`);
}
