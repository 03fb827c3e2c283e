import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import type { CallListener, Upstream, UpstreamCall } from '../../../src/node/front/upstream.ts';
import type { ClientStream } from '../../../src/node/grpc/client_stream.ts';
import type { CallContext } from '../../../src/shared/api/call.ts';
import type { EtcdError } from '../../../src/shared/api/errors/error.ts';
import {
  type WatchRequest,
  WatchRequestSchema,
  type WatchResponse,
  WatchResponseSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import type { Method } from '../../../src/shared/api/methods.ts';
import { must } from '../../../src/shared/lib/assert.ts';

type ResponseFields = MessageInitShape<typeof WatchResponseSchema>;

/** A watch stream to a cluster that a test simulates. */
export class FakeWatchCall implements UpstreamCall {
  readonly context: CallContext;
  readonly requests: WatchRequest[] = [];
  cancelled = false;
  paused = false;
  readonly #listener: CallListener;

  constructor(context: CallContext, listener: CallListener) {
    this.context = context;
    this.#listener = listener;
  }

  /** The requests in short form: `create 1`, `cancel 1`, `progress`. */
  get requested(): string[] {
    return this.requests.map(({ requestUnion }) => {
      if (requestUnion.case === 'createRequest') return `create ${requestUnion.value.watchId}`;
      if (requestUnion.case === 'cancelRequest') return `cancel ${requestUnion.value.watchId}`;
      return 'progress';
    });
  }

  send(bytes: Uint8Array): void {
    this.requests.push(fromBinary(WatchRequestSchema, bytes));
  }

  finish(): void {}

  cancel(): void {
    this.cancelled = true;
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
  }

  /** Sends a response with this revision in its header. */
  answer(revision: number, fields: ResponseFields): void {
    const header = { revision: BigInt(revision) };
    const response = create(WatchResponseSchema, { ...(fields as object), header });
    this.#listener.message(toBinary(WatchResponseSchema, response));
  }

  event(revision: number, watchId: bigint, fragment = false): void {
    const kv = { key: new TextEncoder().encode('a'), modRevision: BigInt(revision) };
    this.answer(revision, { watchId, events: [{ kv }], fragment });
  }

  end(error: EtcdError | null): void {
    this.#listener.end(error);
  }
}

export class FakeUpstream implements Upstream {
  readonly calls: FakeWatchCall[] = [];
  readonly isIdle = false;

  open(_method: Method, context: CallContext, listener: CallListener): UpstreamCall {
    const call = new FakeWatchCall(context, listener);
    this.calls.push(call);
    return call;
  }

  close(): void {}

  call(at: number): FakeWatchCall {
    return must(this.calls[at], `call ${at} was opened`);
  }
}

/** A client that records its responses. */
export class FakeClient implements ClientStream {
  pendingBytes = 0;
  readonly received: string[] = [];
  #drained: (() => void) | null = null;

  drained(callback: () => void): void {
    this.#drained = callback;
  }

  /** The client reads everything that is pending. */
  read(): void {
    this.pendingBytes = 0;
    this.#drained?.();
  }

  send(...chunks: readonly Uint8Array[]): void {
    this.received.push(summaryOf(fromBinary(WatchResponseSchema, Buffer.concat(chunks))));
  }

  end(error: EtcdError | null): void {
    this.received.push(`end ${error?.message ?? 'well'}`);
  }
}

/** `1@5 created`, `0@7 event 7`, `-1@9`: the watch id, the header's revision, and the content. */
function summaryOf(response: WatchResponse): string {
  const { watchId, header, created, canceled, cancelReason, events } = response;
  const parts = [`${watchId}@${header?.revision ?? '-'}`];
  if (created) parts.push('created');
  if (canceled) parts.push('canceled');
  if (cancelReason !== '') parts.push(cancelReason);
  for (const { kv } of events) parts.push(`event ${kv?.modRevision}`);
  if (response.fragment) parts.push('...');
  return parts.join(' ');
}
