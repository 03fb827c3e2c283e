import { createHash } from 'node:crypto';
import {
  create,
  type DescMethod,
  type Message,
  type MessageInitShape,
  type MessageShape,
} from '@bufbuild/protobuf';
import { type Event, Event_EventType } from '../../src/shared/api/gen/kv_pb.ts';
import type {
  ResponseHeader,
  WatchCreateRequest,
  WatchResponse,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { mapKey } from '../../src/shared/lib/bytes.ts';
import { CallError, type Door } from './doors/door.ts';
import { ends } from './patience.ts';

/** One call of a client, with fingerprints in the place of its values. */
export interface Call {
  readonly client: string;
  readonly method: DescMethod;
  readonly request: Message;
  /** The highest revision that any client had seen when the call began. */
  readonly floor: number;
  /** The keys of a leased read are as new as the floor, but its revision need not be. */
  readonly isLeased?: boolean | undefined;
  readonly beganMs: number;
  readonly endedMs: number;
  readonly result: Message | CallError;
}

/** What one watch has received, across its streams. Fragments are joined. */
export interface WatchRecord {
  readonly name: string;
  readonly request: WatchCreateRequest;
  /** Each with the highest compaction that a client had requested when it arrived. */
  readonly responses: { response: WatchResponse; compactRevision: number }[];
}

/** All that clients have sent and received between two restores. */
export class History {
  readonly calls: Call[] = [];
  readonly watches: WatchRecord[] = [];
  /** The events of each revision, from the first watch of all keys that has received them. */
  readonly revisions = new Map<number, Event[]>();
  /** The keys that have a lease at the revision {@link complete}. */
  readonly leasedKeys: Set<string>;
  /** The highest revision that a client has seen. */
  floor: number;
  /** The events up to this revision are known, so a compaction loses none. */
  complete: number;
  compactRevision = -1;
  /** When each value of {@link floor} was first seen. */
  readonly #seen: { revision: number; atMs: number }[] = [];

  constructor(revision: number, leasedKeys: readonly string[] = []) {
    this.floor = revision;
    this.complete = revision;
    this.leasedKeys = new Set(leasedKeys);
  }

  /** Makes a call and records it. @throws CallError */
  async call<M extends DescMethod>(
    client: { readonly name: string; readonly door: Door; readonly isLeased?: boolean },
    method: M,
    init: MessageInitShape<M['input']>,
    timeoutMs = 10_000,
  ): Promise<MessageShape<M['output']>> {
    const request = create(method.input, init);
    const { name, isLeased } = client;
    const begun = { client: name, isLeased, method, floor: this.floor, beganMs: performance.now() };
    const call = client.door.call(method, request, timeoutMs);
    const result = await ends(`${method.name} by ${name}`, call, timeoutMs).catch((error) => {
      if (error instanceof CallError) return error;
      throw error;
    });
    const endedMs = performance.now();
    this.calls.push({ ...begun, request: fingerprinted(request), result, endedMs });
    if (result instanceof CallError) throw result;
    this.#saw(revisionOf(result));
    return fingerprinted(result) as MessageShape<M['output']>;
  }

  received(watch: WatchRecord, response: WatchResponse, isOfAllKeys: boolean): void {
    watch.responses.push({
      response: fingerprinted(response),
      compactRevision: this.compactRevision,
    });
    for (const [revision, events] of groupedByRevision(response.events)) {
      this.#saw(revision);
      if (isOfAllKeys && !this.revisions.has(revision)) this.revisions.set(revision, events);
    }
    for (; this.revisions.has(this.complete + 1); this.complete++) {
      for (const { type, kv } of this.revisions.get(this.complete + 1) ?? []) {
        if (kv === undefined) continue;
        if (type === Event_EventType.DELETE) this.leasedKeys.delete(mapKey(kv.key));
        else if (kv.lease !== 0n) this.leasedKeys.add(mapKey(kv.key));
      }
    }
  }

  /** The revision existed at this time at the latest. */
  seenAtMs(revision: number): number {
    return this.#seen.find((each) => each.revision >= revision)?.atMs ?? Infinity;
  }

  #saw(revision: number): void {
    if (revision <= this.floor) return;
    this.floor = revision;
    this.#seen.push({ revision, atMs: performance.now() });
  }
}

export function revisionOf(response: Message): number {
  return Number((response as { header?: ResponseHeader }).header?.revision ?? 0n);
}

function groupedByRevision(events: readonly Event[]): Map<number, Event[]> {
  const groups = new Map<number, Event[]>();
  for (const event of events) {
    const revision = Number(event.kv?.modRevision);
    groups.set(revision, [...(groups.get(revision) ?? []), event]);
  }
  return groups;
}

/** Replaces each value in the message by its hash, so that a run keeps no megabytes. */
export function fingerprinted<T extends object>(message: T): T {
  for (const [name, field] of Object.entries(message)) {
    if (!(field instanceof Uint8Array)) {
      if (typeof field === 'object' && field !== null) fingerprinted(field);
      continue;
    }
    // A key is copied, because it may be a view of a large frame.
    const isValue = name === 'value' && field.length > 0;
    const kept = isValue ? createHash('sha1').update(field).digest() : field;
    Object.assign(message, { [name]: Uint8Array.from(kept) });
  }
  return message;
}
