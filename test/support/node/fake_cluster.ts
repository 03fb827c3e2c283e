import type { CallListener, Upstream, UpstreamCall } from '../../../src/node/front/upstream.ts';
import type { CallContext } from '../../../src/shared/api/call.ts';
import type { EtcdError } from '../../../src/shared/api/errors/error.ts';
import type { Method } from '../../../src/shared/api/methods.ts';
import { must } from '../../../src/shared/lib/assert.ts';

/** A call to a cluster that a test simulates. */
export class FakeCall implements UpstreamCall {
  readonly method: Method;
  readonly context: CallContext;
  readonly requests: Uint8Array[] = [];
  finished = false;
  cancelled = false;
  paused = false;
  readonly #listener: CallListener;

  constructor(method: Method, context: CallContext, listener: CallListener) {
    this.method = method;
    this.context = context;
    this.#listener = listener;
  }

  send(bytes: Uint8Array): void {
    this.requests.push(bytes);
  }

  finish(): void {
    this.finished = true;
  }

  cancel(): void {
    this.cancelled = true;
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
  }

  message(bytes: Uint8Array): void {
    this.#listener.message(bytes);
  }

  end(error: EtcdError | null): void {
    this.#listener.end(error);
  }
}

/** A cluster that records its calls. The test sends the responses. */
export class FakeCluster implements Upstream {
  readonly calls: FakeCall[] = [];
  isIdle = true;
  isClosed = false;

  open(method: Method, context: CallContext, listener: CallListener): UpstreamCall {
    const call = new FakeCall(method, context, listener);
    this.calls.push(call);
    return call;
  }

  close(): void {
    this.isClosed = true;
  }

  /** The most recent call. */
  get last(): FakeCall {
    return must(this.calls.at(-1), 'a call was opened');
  }
}
