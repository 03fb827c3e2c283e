import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import { FIRST_MEMBER, roleOf } from '../../../shared/api/clusters/objects.ts';
import { type ReplicaPlace, readReplicas } from '../../../shared/api/placement/replicas.ts';
import { type PoolReply, type PoolRequest, replicaStub } from '../../../shared/api/replica_pool.ts';
import { encodeHints, type StreamCall } from '../../../shared/api/stream_call.ts';
import { poolLimits } from '../../../shared/config/reads/replica_pool.ts';
import { EnvReader } from '../../../shared/lib/env_reader.ts';
import type { ReplicaUsage } from '../../../shared/metrics/usage.ts';
import { within } from '../../member/feed/within.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import { unavailableReply } from '../../member/rpc/dispatch.ts';
import { type StreamEndpoint, unavailableStream } from '../../member/streams/stream_endpoint.ts';
import { Pool } from '../../replica/pool.ts';
import { ALONE, type PoolSize } from '../../replica/pool_size.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { ObjectPlatform } from '../platform/object_platform.ts';
import { ReplicaLifecycle } from './replica_lifecycle.ts';

/** The first replica's {@link PoolSize}. */
const SIZE_ROW = 'pool';
/** When a client last used the replica, by the wall clock. */
const USED_ROW = 'usedMs';

const NO_ROOM = { kind: 'starting', reason: 'other replicas take this request' } as const;

/**
 * A replica as one of those in its location: it takes its share of the requests, reports its load
 * and its usage, and deletes its data when nothing has used it for long.
 */
export class PooledReplica {
  readonly lifecycle: ReplicaLifecycle;
  readonly #platform: ObjectPlatform;
  readonly #streams: StreamEndpoint;
  readonly #pool: Pool;
  /** A copy of the row; null if it was not read yet, or the replica has no data. */
  #usedMs: number | null = null;

  /** Starts nothing: {@link ReplicaLifecycle.open} does. */
  constructor(
    place: ReplicaPlace,
    platform: ObjectPlatform,
    streams: StreamEndpoint,
    bindings: MemberBindings,
  ) {
    this.#platform = platform;
    this.#streams = streams;
    this.lifecycle = new ReplicaLifecycle(place, platform, streams, bindings, {
      expiresMs: () => this.#lastUsedMs + poolLimits.unusedMs,
      wiping: () => {
        this.#usedMs = null;
        // Afterwards no replica has their list.
        this.#pool.wipeOthers().catch(() => {});
      },
    });
    const isNamed = roleOf(`${place.cluster}/${FIRST_MEMBER}`).kind === 'named';
    this.#pool = new Pool({
      number: place.number,
      countMax: readReplicas(new EnvReader<keyof MemberBindings>(bindings), true).countMax,
      socketsMax: isNamed ? poolLimits.namedSockets : poolLimits.sockets,
      wallClockMs: () => Date.now(),
      within: (ms, call) => within({ setTimer: platform.after }, ms, call),
      hasData: () => this.#meta !== null,
      sockets: () => this.#sockets,
      usage: () => this.#usage,
      readSize: () => (JSON.parse(this.#meta?.text(SIZE_ROW) ?? 'null') as PoolSize) ?? ALONE,
      writeSize: (size) => this.#meta?.set(SIZE_ROW, JSON.stringify(size)),
      replica: (number) => ({
        pool: async (request) => {
          const jurisdiction = await this.lifecycle.jurisdiction();
          return replicaStub(bindings.MEMBER, { ...place, number }, jurisdiction).pool(request);
        },
      }),
    });
  }

  async call(path: string, body: string, context: CallContext): Promise<CallReply> {
    this.#used();
    const serve = () => this.lifecycle.call(path, body, context);
    const reply = (await this.#pool.serve('call', serve)) ?? unavailableReply(NO_ROOM);
    return { ...reply, pool: this.#pool.hint };
  }

  async fetch(request: Request, call: StreamCall): Promise<Response> {
    this.#used();
    const serve = () => this.lifecycle.fetch(request, call);
    const response = (await this.#pool.serve('stream', serve)) ?? unavailableStream(NO_ROOM);
    const hints = encodeHints({ leader: null, retry: false, pool: this.#pool.hint });
    for (const [name, value] of Object.entries(hints)) response.headers.set(name, value);
    return response;
  }

  async pool(request: PoolRequest): Promise<PoolReply> {
    if (request.kind === 'identify') return this.lifecycle.instanceId;
    // The depth of another replica is not known.
    if (request.kind === 'hint' || request.kind === 'load') this.#platform.depth.assumeDeep();
    return this.#pool.handle(request, () => this.lifecycle.wipe('the cluster is gone or restored'));
  }

  async alarm(): Promise<void> {
    const isUnused = () => this.#meta !== null && this.#idleMs >= poolLimits.unusedMs;
    if (isUnused()) {
      const isNeeded = (await this.#pool.feedsOthers()) || this.#sockets > 0;
      if (isNeeded) this.#recordUse();
      // A client may have come meanwhile.
      else if (isUnused()) return this.lifecycle.wipe('no client has used the replica for long');
    }
    this.lifecycle.alarm();
  }

  /** Null while the replica has no data: an object without rows costs nothing. */
  get #meta(): MetaTable | null {
    const { sql } = this.#platform;
    return hasDatabase(sql) ? new MetaTable(sql) : null;
  }

  /** A session has a stream for each of its watches, and a stream over HTTP has no socket. */
  get #sockets(): number {
    const { socketCount, lastingCount, openCount } = this.#streams;
    return Math.max(socketCount + lastingCount, openCount);
  }

  /** Only for a replica that has data. */
  get #lastUsedMs(): number {
    this.#usedMs ??= this.#meta?.number(USED_ROW) ?? this.#recordUse();
    return this.#usedMs;
  }

  get #idleMs(): number {
    return Date.now() - this.#lastUsedMs;
  }

  /** The alarm may then ring before the replica expires, and is set again. */
  #used(): void {
    if (this.lifecycle.server !== null && this.#idleMs >= poolLimits.recordUseMs) this.#recordUse();
  }

  #recordUse(): number {
    this.#usedMs = Date.now();
    this.#meta?.set(USED_ROW, this.#usedMs);
    return this.#usedMs;
  }

  get #usage(): ReplicaUsage {
    const { meter, server } = this.lifecycle;
    if (server === null) meter.usage.load();
    else meter.usage.save();
    const { month, projection, measured } = meter.usage.usage;
    const ageMs = server?.node.estimatedAgeMs ?? Number.POSITIVE_INFINITY;
    return {
      month,
      projection,
      measured,
      isAwake: server?.node.isQuiescent === false || this.#streams.lastingCount > 0,
      ageMs: Number.isFinite(ageMs) ? ageMs : null,
      revision: server?.machine.revision ?? null,
      sockets: this.#streams.socketCount + this.#streams.lastingCount,
    };
  }
}
