import type { DescMessage, DescMethod, MessageShape } from '@bufbuild/protobuf';
import { toBinary } from '@bufbuild/protobuf';
import type { ResponseSink, StreamSession } from '../../../src/server/member/requests/service.ts';
import { ANONYMOUS, type CallContext } from '../../../src/shared/api/call.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import type { Event } from '../../../src/shared/api/gen/kv_pb.ts';
import type { WatchResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import { methodNamed } from '../../../src/shared/api/methods.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { ReplicaInstance } from '../edge/replica.ts';
import { exponential } from '../random.ts';
import type { ServingInstance } from '../serving.ts';
import type { World } from '../world.ts';

/** The events of a stream, for its client. */
export interface StreamEvents<O extends DescMessage> {
  frame(message: MessageShape<O>): void;
  ended(error: EtcdError | null): void;
}

/**
 * A stream from the perspective of its client: frames arrive in order, at the speed of the reader,
 * until one side ends the stream or the member fails. Frames that the reader has not consumed by
 * then are lost.
 */
export class StreamClient<I extends DescMessage, O extends DescMessage> implements ResponseSink<O> {
  instance: ServingInstance;
  readonly #context: CallContext;
  readonly #world: World;
  readonly #method: DescMethod & { readonly input: I; readonly output: O };
  readonly #events: StreamEvents<O>;
  /** Milliseconds per frame; 0: no delay. */
  readonly #readMs: number;
  #session: StreamSession<I> | null = null;
  /** Requests that arrived before the stream was resumed. */
  readonly #early: MessageShape<I>[] = [];
  #queue: { readonly message: MessageShape<O>; readonly bytes: number }[] = [];
  /** The events of a watch response whose last part is missing. */
  #parts: Event[] = [];
  #bufferedBytes = 0;
  #reading = false;
  #drained: (() => void) | null = null;
  #over = false;

  constructor(
    world: World,
    instance: ServingInstance,
    method: DescMethod & { readonly input: I; readonly output: O },
    events: StreamEvents<O>,
    readMs: number,
    context: CallContext = ANONYMOUS,
  ) {
    this.#context = context;
    this.#world = world;
    this.instance = instance;
    this.#method = method;
    this.#events = events;
    this.#readMs = readMs;
    if (instance instanceof ReplicaInstance) instance.accept(this);
  }

  /**
   * Whether the stream has ended, or its instance was superseded: the platform then closes its
   * sockets.
   */
  get over(): boolean {
    return this.#over || this.instance.state !== 'running';
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** @param saved the state from {@link hibernate}, to resume the stream */
  open(saved: unknown = null): void {
    const open = () => {
      const { streamRoutes } = this.instance.runtime;
      const name = `${this.#method.parent.typeName}/${this.#method.name}`;
      const route = must(streamRoutes.get(name), `${name} is not served`);
      const context = this.#admitted();
      if (context === null) return this.end();
      const resume = saved === null ? null : must(route.resume, `${name} cannot be resumed`);
      const session = resume ? resume(saved, this, context) : route.open(this, context);
      this.#session = session as StreamSession<I>;
      for (const request of this.#early.splice(0)) this.#session.receive(request);
    };
    this.instance.serve('opens a stream', null, open, () => this.end());
  }

  /** Continues in the instance that follows a hibernation. */
  resume(instance: ServingInstance, saved: unknown): void {
    this.instance = instance;
    this.#session = null;
    this.open(JSON.parse(JSON.stringify(saved)));
  }

  request(request: MessageShape<I>): void {
    const receive = () => {
      if (this.#over) return;
      if (this.#session === null) this.#early.push(request);
      else this.#session.receive(request);
    };
    this.instance.serve('hears on a stream', null, receive, () => this.end());
  }

  /** The client disconnects. */
  close(): void {
    this.#finish();
    const closed = () => this.#session?.closed();
    this.instance.step('loses a stream', null, closed);
  }

  /** The state with which an instance can resume the stream; null if it cannot. */
  hibernate(): unknown {
    if (this.over || this.#queue.length > 0) return null;
    return this.#session?.save?.() ?? null;
  }

  send(message: MessageShape<O>): void {
    if (this.#over) return;
    if (this.#readMs === 0) return this.#events.frame(message);
    const bytes = toBinary(this.#method.output, message).length;
    this.#queue.push({ message, bytes });
    this.#bufferedBytes += bytes;
    if (!this.#reading) this.#readLater();
  }

  sendPart(part: WatchResponse): boolean {
    this.#parts.push(...part.events);
    if (!part.fragment) this.send({ ...part, events: this.#parts.splice(0) } as never);
    return part.fragment;
  }

  dropParts(): void {
    this.#parts = [];
  }

  end(error: EtcdError | null = null): void {
    if (this.#over) return;
    this.#finish();
    this.#events.ended(error);
    this.instance.step('loses a stream', null, () => this.#session?.closed());
  }

  drained(callback: () => void): void {
    this.#drained = callback;
    if (this.#queue.length === 0) this.#tellDrained();
  }

  changed(): void {}

  /** The context with the caller's credential; null if the instance refuses the caller. */
  #admitted(): CallContext | null {
    const { parent, name } = this.#method;
    if (this.#context.admission === undefined) return this.#context;
    try {
      const { access } = this.instance.runtime.authentication;
      const { rule } = must(methodNamed(`${parent.typeName}/${name}`), `${name} is a method`);
      return access.authenticate(rule, this.#context, false) as CallContext;
    } catch (error) {
      if (error instanceof EtcdError) return null;
      throw error;
    }
  }

  #finish(): void {
    this.#over = true;
    this.#queue = [];
    this.#bufferedBytes = 0;
  }

  #readLater(): void {
    this.#reading = true;
    const readMs = this.#world.faulty ? this.#readMs : 1;
    this.#world.after(exponential(this.#world.prng, readMs), () => {
      this.#reading = false;
      const next = this.#queue.shift();
      if (this.over || next === undefined) return;
      this.#bufferedBytes -= next.bytes;
      this.#world.coverage.add('watchEventsOfSlowReaders');
      this.#events.frame(next.message);
      if (this.#queue.length > 0) this.#readLater();
      else this.#tellDrained();
    });
  }

  /** Notifies the server in an event of its own. */
  #tellDrained(): void {
    this.#world.after(0, () => {
      const drained = this.#drained;
      this.#drained = null;
      if (drained === null || this.over) return;
      this.instance.step('is drained', null, drained);
    });
  }
}
