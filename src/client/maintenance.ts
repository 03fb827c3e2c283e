import type {
  AlarmMember,
  DowngradeRequestDowngradeAction,
  HashKVResponse,
  ReadLeasesResponse,
  StatusResponse,
} from '../shared/api/gen/messages.ts';
import { type Bytes, bytesOf } from './key_space.ts';
import type { CallOptions } from './options.ts';
import { withToJson } from './to_json.ts';
import type { Calls } from './transport/calls.ts';
import { streamingCall } from './transport/long_calls.ts';

/** A change of the prefixes with read leases. They are whole keys, also in a namespace. */
export interface ReadLeaseChange {
  /** Prefixes to add. The empty one is the whole store. */
  readonly declare?: readonly Bytes[];
  /** Prefixes to remove. */
  readonly remove?: readonly Bytes[];
  /** For all prefixes: 500 to 4,000. A write under them waits for this and 500 ms more. */
  readonly durationMs?: number;
}

/** etcd's Maintenance service, and the compaction of the KV service. */
export class Maintenance {
  readonly #calls: Calls;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** The status of the member that responds. */
  status(options?: CallOptions): Promise<StatusResponse> {
    return this.#calls.unary('/v3/maintenance/status', {}, options).then(withToJson);
  }

  /**
   * The metrics of the member that responds, as text in the format of Prometheus. edgetcd adds the
   * costs of all members. Where clients log in, they need the role root.
   */
  metrics(options?: CallOptions): Promise<string> {
    return this.#calls.json('GET', '/metrics', null, options) as Promise<string>;
  }

  /** The active alarms. */
  async alarms(options?: CallOptions): Promise<readonly AlarmMember[]> {
    return withToJson(await this.#calls.unary('/v3/maintenance/alarm', {}, options)).alarms;
  }

  /** Deactivates an alarm of all members that have raised it. */
  async disarm(alarm: 'NOSPACE' | 'CORRUPT', options?: CallOptions): Promise<void> {
    const limits = this.#calls.limits(options ?? {});
    for (const raised of await this.alarms(limits)) {
      const request = { ...raised, action: 'DEACTIVATE' } as const;
      if (raised.alarm === alarm) await this.#calls.unary('/v3/maintenance/alarm', request, limits);
    }
  }

  /**
   * Discards the history before this revision. Older revisions can no longer be read or watched.
   */
  async compact(
    revision: number,
    { physical = false, ...options }: CallOptions & { readonly physical?: boolean } = {},
  ): Promise<void> {
    await this.#calls.unary('/v3/kv/compaction', { revision, physical }, options);
  }

  /** Returns unused space of the database to the platform, where the platform supports it. */
  async defragment(options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/maintenance/defragment', {}, options);
  }

  /** A checksum over the keys at this revision; 0: the current revision. */
  hashKV(revision = 0, options?: CallOptions): Promise<HashKVResponse> {
    return this.#calls.unary('/v3/maintenance/hashkv', { revision }, options).then(withToJson);
  }

  /** Transfers the leadership to another member. */
  async moveLeader(targetID: bigint, options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/maintenance/transfer-leadership', { targetID }, options);
  }

  /** Validates, enables or cancels a downgrade. @returns the current cluster version */
  async downgrade(
    action: DowngradeRequestDowngradeAction,
    version: string,
    options?: CallOptions,
  ): Promise<string> {
    const request = { action, version };
    return (await this.#calls.unary('/v3/maintenance/downgrade', request, options)).version;
  }

  /** Lists the prefixes with read leases, after the change if there is one. Needs the role root. */
  readLeases(change: ReadLeaseChange = {}, options?: CallOptions): Promise<ReadLeasesResponse> {
    const { declare, remove, durationMs } = change;
    const request = { declare: declare?.map(bytesOf), remove: remove?.map(bytesOf), durationMs };
    return this.#calls.unary('/v3/readleases', request, options).then(withToJson);
  }

  /** A snapshot of the whole state, in chunks. An incomplete stream throws. @throws EtcdError */
  async *snapshot(options?: CallOptions): AsyncGenerator<Uint8Array, void, void> {
    const responses = streamingCall(this.#calls, '/v3/maintenance/snapshot', {}, options);
    for await (const { blob } of responses) yield blob;
  }
}
