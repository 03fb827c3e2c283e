import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { WatchHub } from '../../../src/server/watch/watch_hub.ts';
import { WatchStream, type WatchTransport } from '../../../src/server/watch/watch_stream.ts';
import type { Event } from '../../../src/shared/api/gen/kv_pb.ts';
import {
  type ResponseHeader,
  type WatchCreateRequestSchema,
  type WatchRequest,
  WatchRequestSchema,
  type WatchResponse,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { assert } from '../../../src/shared/lib/assert.ts';
import { textOf, utf8 } from '../../../src/shared/lib/bytes.ts';

export type CreateFields = Omit<
  MessageInitShape<typeof WatchCreateRequestSchema>,
  'key' | 'rangeEnd' | '$typeName'
>;

/** Short forms of requests. */
export const requests = {
  create: (key: string, rangeEnd = '', fields: CreateFields = {}): WatchRequest => {
    const value = { ...fields, key: utf8(key), rangeEnd: utf8(rangeEnd) };
    return create(WatchRequestSchema, { requestUnion: { case: 'createRequest', value } });
  },
  cancel: (watchId: bigint): WatchRequest =>
    create(WatchRequestSchema, { requestUnion: { case: 'cancelRequest', value: { watchId } } }),
  progress: (): WatchRequest =>
    create(WatchRequestSchema, { requestUnion: { case: 'progressRequest', value: {} } }),
};

export function header(revision = 0): ResponseHeader {
  return {
    $typeName: 'etcdserverpb.ResponseHeader',
    clusterId: 1n,
    memberId: 2n,
    revision: BigInt(revision),
    raftTerm: 3n,
  };
}

export interface ClientHost {
  readonly hub: WatchHub;
  revision(): number;
  defer(callback: () => void): void;
}

/** The client's end of a stream. It reads at once, or not at all. */
export class Client implements WatchTransport {
  readonly responses: WatchResponse[] = [];
  /** Called for each response as it is sent. */
  readonly onResponse: (response: WatchResponse) => void;
  stream: WatchStream;
  refusal: string | null = null;
  changes = 0;
  /** Whether it takes only whole messages, like a WebSocket. */
  holdsParts = false;
  /** The most bytes of keys and values that it got at once. */
  largestBytes = 0;
  /** The size of a response without its events. */
  responseBytes = 40;
  readonly #host: ClientHost;
  readonly #frameBytesMax: number;
  /** The events of a response whose last part is missing. */
  #parts: Event[] = [];
  #stalled = false;
  #unread = 0;
  #waiting: (() => void)[] = [];

  constructor(
    host: ClientHost,
    onResponse: (response: WatchResponse) => void = () => {},
    frameBytesMax = 2_097_152,
  ) {
    this.#host = host;
    this.onResponse = onResponse;
    this.#frameBytesMax = frameBytesMax;
    this.stream = new WatchStream(this.#options);
  }

  get bufferedBytes(): number {
    return this.#unread;
  }

  send(response: WatchResponse): void {
    assert(this.#parts.length === 0, 'a response comes between the parts of another one');
    this.#receive(response);
    this.#count(response);
  }

  sendPart(part: WatchResponse): boolean {
    this.#parts.push(...part.events);
    if (!part.fragment) this.#receive({ ...part, events: this.#parts.splice(0) });
    this.#count(part);
    return this.holdsParts && part.fragment;
  }

  dropParts(): void {
    this.#parts = [];
  }

  drained(callback: () => void): void {
    this.#waiting.push(callback);
    if (!this.#stalled) this.#callBack();
  }

  changed(): void {
    this.changes++;
  }

  /** Stops reading. */
  stall(unread = 0): void {
    this.#stalled = true;
    this.#unread += unread;
  }

  /** Reads everything. */
  read(): void {
    this.#stalled = false;
    this.#unread = 0;
    this.#callBack();
  }

  watch(...of: Parameters<typeof requests.create>): void {
    this.stream.receive(requests.create(...of));
  }

  /** The saved stream, for another instance. */
  save(): string {
    return JSON.stringify(this.stream.save());
  }

  resume(saved: string): void {
    this.stream = WatchStream.resume(JSON.parse(saved), this.#options);
  }

  /** The responses since the last call, in short form. */
  take(): string[] {
    return this.responses.splice(0).map(describeResponse);
  }

  get #options() {
    return {
      hub: this.#host.hub,
      transport: this,
      header,
      revision: () => this.#host.revision(),
      refuse: () => this.refusal,
      revoke: () => this.refusal,
      frameBytesMax: this.#frameBytesMax,
    };
  }

  #receive(response: WatchResponse): void {
    this.responses.push(response);
    this.onResponse(response);
  }

  #count({ events }: WatchResponse): void {
    const kvs = events.flatMap(({ kv, prevKv }) => [kv, prevKv]);
    const bytes = kvs.reduce((sum, kv) => sum + (kv ? kv.key.length + kv.value.length : 0), 0);
    this.largestBytes = Math.max(this.largestBytes, bytes);
    if (this.#stalled) this.#unread += this.responseBytes + 100 * events.length;
  }

  #callBack(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const callback of waiting) this.#host.defer(callback);
  }
}

/** Example: `0@7 PUT a=1/5 DELETE b`: watch, header revision, events with previous revision. */
function describeResponse(response: WatchResponse): string {
  const words = [`${response.watchId}@${response.header?.revision}`];
  if (response.created) words.push('created');
  if (response.canceled) words.push('canceled');
  if (response.compactRevision !== 0n) words.push(`compacted ${response.compactRevision}`);
  if (response.cancelReason !== '') words.push(response.cancelReason);
  for (const { type, kv, prevKv } of response.events) {
    const key = textOf(kv?.key ?? new Uint8Array(0));
    const value = textOf(kv?.value ?? new Uint8Array(0));
    const previous = prevKv ? `/${prevKv.modRevision}` : '';
    words.push(type === 0 ? `${key}=${value}${previous}` : `-${key}${previous}`);
  }
  if (response.fragment) words.push('...');
  return words.join(' ');
}
