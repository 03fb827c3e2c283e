import { create, type DescMessage, type Message } from '@bufbuild/protobuf';
import { admitAs } from '../../../src/shared/api/auth/admission.ts';
import { ReadLeasesRequestSchema } from '../../../src/shared/api/gen/read_lease_pb.ts';
import {
  DeleteRangeRequestSchema,
  PutRequestSchema,
  TxnRequestSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../src/shared/api/json/json.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import type { Cluster } from '../cluster.ts';
import { chance, pick } from '../random.ts';
import { Requests } from '../requests.ts';
import type { Scene } from './scene.ts';

const PREFIX = 's';
const KEYS = 3;
/** Long enough for the seal to close again in between. */
const THINK_MS = 700;
const DURATIONS_MS = [500, 500, 1_000];

/** Root declares a prefix with read leases, and writes under it. Members keep these writes. */
export class SealedWriter {
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  readonly #requests: Requests;

  constructor(scene: Scene, cluster: Cluster) {
    this.#scene = scene;
    this.#cluster = cluster;
    this.#requests = new Requests(scene.prng, KEYS, 3, PREFIX);
  }

  start(): void {
    this.#writeUnderPrefix();
    this.#writeBehindPrefix();
  }

  /** A range that begins under the prefix and ends behind it sees these keys. */
  #writeBehindPrefix(): void {
    this.#scene.later(THINK_MS / 2, () => {
      this.#call('/v3/kv/put', PutRequestSchema, this.#requests.put(utf8('t')));
      this.#writeBehindPrefix();
    });
  }

  #writeUnderPrefix(): void {
    const isDeclared = this.#cluster.checkers.committed.model.seal.prefixes.length > 0;
    this.#scene.later(isDeclared ? THINK_MS : THINK_MS / 4, () => {
      if (!isDeclared || chance(this.#scene.prng, 0.1)) this.#configure();
      else this.#write();
      this.#writeUnderPrefix();
    });
  }

  /** A put under the prefix, or of a key that the other clients write and watch. */
  put(isCovered: boolean, timeoutMs: number): void {
    const put = this.#requests.put(utf8(isCovered ? `${PREFIX}0` : 'k0'));
    this.#call('/v3/kv/put', PutRequestSchema, { ...put, lease: 0n } as Message, timeoutMs);
  }

  #configure(): void {
    const durationMs = pick(this.#scene.prng, DURATIONS_MS);
    // A key under the other prefix sometimes has a lease.
    const isDeclared = this.#cluster.checkers.committed.model.seal.prefixes.length > 0;
    const other = isDeclared
      ? { [pick(this.#scene.prng, ['declare', 'remove'])]: [utf8('k1')] }
      : {};
    const request = create(ReadLeasesRequestSchema, {
      declare: [utf8(PREFIX)],
      durationMs,
      ...other,
    });
    this.#call('/v3/readleases', ReadLeasesRequestSchema, request);
  }

  #write(): void {
    const { case: kind, value } = this.#requests.write();
    if (kind === 'txn') this.#call('/v3/kv/txn', TxnRequestSchema, value);
    else if (kind === 'deleteRange')
      this.#call('/v3/kv/deleterange', DeleteRangeRequestSchema, value);
    else this.#call('/v3/kv/put', PutRequestSchema, this.#requests.put());
  }

  /** The checkers of the log and of the state machines judge what a write does. */
  #call(path: string, schema: DescMessage, request: Message, timeoutMs = 4_000): void {
    const { world, prng, context } = this.#scene;
    const isolate = must(this.#cluster.edge.isolates[0], 'an isolate');
    const own = { ...context, timeoutMs, admission: admitAs('root') };
    const route = () => pick(prng, this.#cluster.members);
    world.track(isolate, isolate.call(path, encodeJson(schema, request), own, route));
  }
}
