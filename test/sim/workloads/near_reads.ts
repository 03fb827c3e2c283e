import { create } from '@bufbuild/protobuf';
import { idToUint64 } from '../../../src/server/member/identity.ts';
import { admitAs } from '../../../src/shared/api/auth/admission.ts';
import type { CallReply } from '../../../src/shared/api/call.ts';
import { ERRORS } from '../../../src/shared/api/errors/error.ts';
import type { Freshness } from '../../../src/shared/api/freshness.ts';
import { RangeRequestSchema, RangeResponseSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { decodeJson, encodeJson } from '../../../src/shared/api/json/json.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import type { SentRead } from '../checkers/freshness.ts';
import type { Cluster } from '../cluster.ts';
import type { Callee } from '../edge/calls.ts';
import type { Isolate } from '../edge/isolate.ts';
import { chance, pick, pickWeighted } from '../random.ts';
import { CLUSTER_ID } from '../runtime.ts';
import { USERS } from '../users.ts';
import { holds } from '../violation.ts';
import type { Scene } from './scene.ts';

/** Under the prefix `s`, which has read leases; partly under it; and outside. */
const RANGES = (
  [
    ['s', 't', 5],
    ['s0', '', 1],
    ['s', '\0', 2],
    ['k', 'l', 3],
    ['k1', 'k4', 1],
  ] as const
).map(([key, end, weight]) => {
  return [create(RangeRequestSchema, { key: utf8(key), rangeEnd: utf8(end) }), weight] as const;
});

const THINK_MS = 60;

/** The app of one isolate. It reads with every kind of freshness, mostly at its near replica. */
export class NearReader {
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  readonly #isolate: Isolate;
  readonly #near: Callee;
  /** The highest revision that a client of this isolate has seen. */
  #seen = 1;

  constructor(scene: Scene, cluster: Cluster, isolate: Isolate) {
    this.#scene = scene;
    this.#cluster = cluster;
    this.#isolate = isolate;
    this.#near = pick(scene.prng, cluster.edge.replicas);
  }

  /** Reads overlap, so that their responses can overtake each other. */
  start(): void {
    this.#scene.later(THINK_MS, () => {
      this.#scene.world.track(this.#isolate, this.#read());
      this.start();
    });
  }

  async #read(): Promise<void> {
    const { world, prng } = this.#scene;
    const read: SentRead = {
      reader: this.#isolate.id,
      sentUs: world.nowUs,
      user: pick(prng, world.plan.edge?.hasUsers ? ['root', ...USERS] : ['root']),
      request: pickWeighted(prng, RANGES),
      wanted: this.#freshness(),
    };
    const isBeyond = (read.wanted?.minRevision?.revision ?? 0) > this.#committed;
    const context = {
      ...this.#scene.context,
      admission: admitAs(read.user),
      freshness: read.wanted,
    };
    const route = () =>
      read.wanted && chance(prng, 0.7) ? this.#near : pick(prng, this.#cluster.members);
    const body = encodeJson(RangeRequestSchema, read.request);
    const reply = await this.#isolate.call('/v3/kv/range', body, context, route);
    world.note(read.reader, 'has read', JSON.stringify(reply?.provenance ?? reply?.status ?? null));
    if (reply?.status === 200) this.#answered(read, reply);
    else if (reply !== null) this.#refused(read, reply, isBeyond);
  }

  #answered(read: SentRead, { body, provenance }: CallReply): void {
    const response = decodeJson(RangeResponseSchema, body);
    this.#cluster.checkers.freshness.answered(read, response, provenance);
    this.#seen = Math.max(this.#seen, Number(response.header?.revision));
  }

  #refused(read: SentRead, { body }: CallReply, isBeyond: boolean): void {
    const { message } = JSON.parse(body) as { readonly message: string };
    if (message === ERRORS.permissionDenied[1]) this.#cluster.checkers.freshness.denied(read);
    if (message !== ERRORS.floorNotReached[1]) return;
    this.#scene.world.coverage.add('floorsNotReached');
    holds(isBeyond, 'F4', () => `${read.reader} is refused although its floor is committed`);
  }

  get #committed(): number {
    return this.#cluster.checkers.committed.model.store.revision;
  }

  #freshness(): Freshness | undefined {
    const { prng } = this.#scene;
    if (chance(prng, 0.1)) return undefined;
    const kind = pickWeighted(prng, [
      ['leased', 5],
      ['bounded', 4],
      ['floor', 1],
    ] as const);
    // From a client's own reads, from a write that has just finished elsewhere, or made up.
    const revision = pick(prng, [this.#seen, this.#seen, this.#committed, this.#committed + 3]);
    const minRevision = { clusterId: `${idToUint64(CLUSTER_ID)}`, revision };
    return {
      ...(kind === 'leased' && { isLeased: true }),
      ...(kind === 'bounded' && { maxStalenessMs: pick(prng, [20, 200, 1_000, 3_000]) }),
      ...((kind === 'floor' || chance(prng, 0.15)) && { minRevision }),
      ...(chance(prng, 0.1) && { staleIfErrorMs: 5_000 }),
    };
  }
}
