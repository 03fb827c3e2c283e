import type { CallReply, MemberRpc } from '../../shared/api/call.ts';
import type { FeedRpc } from '../../shared/api/feed.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { ClusterClock } from '../clock.ts';
import { Database } from '../sql/database.ts';
import { cuttable, WorkerRequest, WorkerResponse } from './http.ts';
import { Isolate } from './isolate.ts';
import { type AcceptedSockets, ObjectState } from './object_state.ts';
import type { SocketEnd } from './web_socket.ts';
import type { ObjectHandlers } from './worker_module.ts';

/** The platform evicts an object that has been idle for this long. */
const EVICTION_MS = 10_000;

/** A running instance of the object. */
interface Instance {
  readonly isolate: Isolate;
  readonly state: ObjectState;
  object: ObjectHandlers;
}

/**
 * A Durable Object: a database, and at most one instance, which the first event creates. A stopped
 * one rejects all events.
 */
export class MemberObject {
  readonly name: string;
  readonly #clock: ClusterClock;
  readonly #bindings: (caller: Isolate) => object;
  readonly database = new Database(
    () => this.#clock.nowMs(),
    () => this.end(),
  );
  readonly #alarm: { atMs: number | null; set(atMs: number | null): void };
  readonly #sockets: AcceptedSockets = new Map();
  #cancelAlarm: () => void = () => {};
  #instance: Instance | null = null;
  #isStopped = false;

  /** @param bindings the environment of an instance */
  constructor(name: string, clock: ClusterClock, bindings: (caller: Isolate) => object) {
    this.name = name;
    this.#clock = clock;
    this.#bindings = bindings;
    this.#alarm = { atMs: null, set: (atMs) => this.#setAlarm(atMs) };
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** The size of what the object has stored; 0 without any table. */
  get storedBytes(): number {
    return this.database.databaseSize;
  }

  /** Ends the instance, and accepts no event until {@link start}. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelAlarm();
    this.#alarm.atMs = null;
    this.end();
  }

  start(): void {
    this.#isStopped = false;
  }

  /** Ends the instance, whose memory and sockets are lost. The next event creates another one. */
  end(): void {
    this.hibernate();
    for (const socket of this.#sockets.keys()) socket.break();
    this.#sockets.clear();
  }

  /** The same, but the sockets of clients stay open. */
  hibernate(): void {
    const instance = this.#instance;
    this.#instance = null;
    instance?.isolate.end();
  }

  /** The object as others see it. @param caller gets no responses after its end */
  stub(caller: Isolate): MemberRpc & FeedRpc {
    const call = <T>(work: (object: MemberRpc & FeedRpc) => Promise<T>) =>
      this.#event(caller, async ({ object }) => structuredClone(await work(object)));
    return {
      call: (path, body, context) =>
        this.#event(caller, async ({ object, isolate }) =>
          passed(isolate, await object.call(path, body, structuredClone(context))),
        ),
      batch: (...values) => call((object) => object.batch(...structuredClone(values))),
      late: (ticket) =>
        this.#event(caller, async ({ object, isolate }) =>
          passed(isolate, await object.late(ticket)),
        ),
      abandon: (callId) => call((object) => object.abandon(callId)),
      v2: (...values) => call((object) => object.v2(...structuredClone(values))),
      inspect: (path, query, caller) =>
        call((object) => object.inspect(path, query, structuredClone(caller))),
      raft: (body) => call((object) => object.raft(body.slice(0))),
      cluster: (request) => call((object) => object.cluster(structuredClone(request))),
      restoreInPlace: (step) => call((object) => object.restoreInPlace(structuredClone(step))),
      feed: (request) => call((object) => object.feed(structuredClone(request))),
      push: (push) => call((object) => object.push(structuredClone(push))),
      pool: (request) => call((object) => object.pool(structuredClone(request))),
      snapshot: () => this.#event(caller, ({ object }) => object.snapshot()),
      fetch: (input: string | Request, init?: RequestInit) => {
        const request = new WorkerRequest(input, init);
        return this.#event(caller, (instance) => this.#fetch(instance, request, caller));
      },
    };
  }

  async #fetch(
    { object, isolate }: Instance,
    request: Request,
    caller: Isolate,
  ): Promise<Response> {
    const response = await object.fetch(request);
    const { webSocket, body, status, headers } = response;
    if (webSocket) caller.adopt(webSocket as unknown as SocketEnd);
    if (body === null) return response;
    return new WorkerResponse(endingWith(isolate, body), { status, headers });
  }

  /** Delivers an event to the object. It rejects if the instance ends before it has responded. */
  #event<T>(caller: Isolate, work: (instance: Instance) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#clock.post(() => {
        if (this.#isStopped) return reject(connectionLost());
        const instance = this.#awake();
        const forget = instance.isolate.whenOver(() => reject(connectionLost()));
        const releases = [instance.isolate.hold(), caller.hold()];
        instance.state.ready
          .then(() => work(instance))
          .then(
            (value) => caller.isOver || resolve(value),
            (error) => caller.isOver || reject(new Error(messageOf(error))),
          )
          .finally(() => {
            for (const each of [forget, ...releases]) each();
          });
      });
    });
  }

  /**
   * The instance for an event. If the platform would have evicted the object by now, a new one gets
   * its sockets. That needs no new isolate, because the old object has nothing left to run.
   */
  #awake(): Instance {
    const instance = this.#instance ?? this.#create();
    const { isolate, state } = instance;
    if (isolate.idleMs >= EVICTION_MS) {
      instance.object = new isolate.worker.EtcdMember(state, this.#bindings(isolate));
    }
    isolate.hold()();
    return instance;
  }

  #create(): Instance {
    const isolate = new Isolate(this.#clock);
    const state = new ObjectState({
      name: this.name,
      database: this.database,
      isolate,
      alarm: this.#alarm,
      nowMs: () => this.#clock.nowMs(),
      sockets: this.#sockets,
      object: () => this.#awake().object,
      abort: () => this.#instance?.isolate === isolate && this.end(),
    });
    const object = new isolate.worker.EtcdMember(state, this.#bindings(isolate));
    this.#instance = { isolate, state, object };
    return this.#instance;
  }

  #setAlarm(atMs: number | null): void {
    this.#cancelAlarm();
    this.#alarm.atMs = atMs;
    if (atMs === null) return;
    this.#cancelAlarm = this.#clock.after(atMs - this.#clock.nowMs(), () => {
      this.#alarm.atMs = null;
      const { object, isolate } = this.#awake();
      object
        .alarm({ retryCount: 0 })
        .catch((error) => isolate.report(error))
        .finally(isolate.hold());
    });
  }
}

/** The platform's error when an object is gone. */
function connectionLost(): Error {
  return new Error('Network connection lost.');
}

/** A reply as its caller gets it. RPC copies everything but a stream. */
function passed(isolate: Isolate, { content, results, ...rest }: CallReply): CallReply {
  const reply = structuredClone(rest);
  if (results) {
    return {
      ...reply,
      results: results.map((it) => (it && 'body' in it ? passed(isolate, it) : it)),
    };
  }
  if (content === undefined) return reply;
  if (content.body instanceof Uint8Array) return { ...reply, content };
  return { ...reply, content: { ...content, body: endingWith(isolate, content.body) } };
}

/** A stream of an instance, which breaks off when the instance ends. */
function endingWith(
  isolate: Isolate,
  body: ReadableStream<Uint8Array>,
): ReadableStream<Uint8Array> {
  let forget = () => {};
  const release = isolate.hold();
  const content = cuttable(body, () => {
    forget();
    release();
  });
  forget = isolate.whenOver(() => content.cut(connectionLost()));
  return content.body;
}
