import { AsyncLocalStorage } from 'node:async_hooks';
import { type Conditions, DEFAULTS } from '../../../src/cli/conditions/conditions.ts';
import { delayBody } from '../../../src/cli/conditions/delivery.ts';
import { CALLS, distantNamespace } from '../../../src/cli/conditions/distant_namespace.ts';
import { Invocation } from '../../../src/cli/conditions/invocation.ts';
import { SOCKET_MESSAGE } from '../../../src/cli/conditions/meter.ts';
import { OutputGate } from '../../../src/cli/conditions/output_gate.ts';
import { override } from '../../../src/cli/conditions/override.ts';
import { StorageFaults } from '../../../src/cli/conditions/storage_faults.ts';
import type { Etcd } from '../../../src/client/index.ts';
import type { MemberNamespace } from '../../../src/server/gateway/options/gateway_config.ts';
import { limits } from '../../../src/shared/config.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { type Prng, seededPrng } from '../../../src/shared/lib/prng.ts';
import { WorkerResponse } from '../../../src/testing/platform/http.ts';
import type { WorkerModule } from '../../../src/testing/platform/worker_module.ts';
import { AwakeTime } from './awake_time.ts';
import { type Release, Site } from './site.ts';

const ROUND_TRIP_MS = 10;
const LOST = 'Network connection lost.';
const DAY_MS = 86_400_000;
const CONNECTIONS = 6;

/** The request for which the running code works. */
const requests = new AsyncLocalStorage<Invocation>();

type Env = { readonly MEMBER: MemberNamespace };
type Method = (...values: unknown[]) => Promise<unknown>;
type MemberClass = new (ctx: DurableObjectState, env: Env) => object;

interface GatewayOptions {
  readonly isolate?: object;
  /** The gateway's round trip to each object, instead of `gatewayMs`. */
  readonly tripMs?: (object: string) => number;
}

export interface SlowOptions {
  readonly members?: number;
  readonly variables?: Readonly<Record<string, string>>;
  readonly conditions?: Partial<Conditions>;
  /** The round trip between two objects. */
  readonly peerMs?: number;
}

/**
 * A {@link Site} behind the output gate of `--conditions`, whose messages take time. It runs in
 * virtual time, also the timers of its clients.
 */
export class SlowSite {
  readonly site: Site;
  /** The requests that the platform would bill. */
  requests = 0;
  rowsRead = 0;
  rowsWritten = 0;
  /** The round trip from a gateway to the objects, for gateways that begin from now on. */
  gatewayMs = ROUND_TRIP_MS;
  /** The round trip between two objects, by their names. */
  peerMs: (from: string, to: string) => number;
  /** The time until an object that has left memory gets its calls. */
  startMs = 0;
  /** An object's time for a call. It takes them one after another. */
  callMs = 0;
  /** The request of the calls that gateways make outside {@link request}. Null: one for each. */
  invocation: Invocation | null = null;
  /** The calls that have reached objects. */
  readonly calls: { object: string; method: string; values: unknown[] }[] = [];
  /** The platform fails the calls for which this gives an error. */
  refuse: (object: string) => Error | null = () => null;
  /** How far `Date.now()` of an object lags, unlike its timers and SQLite's clock. */
  clockLagMs: (object: string) => number = () => 0;
  /** Wraps the environment for each request of a gateway, as a middleware does. */
  wrapEnv: (env: object) => object = (env) => env;
  readonly #conditions: Conditions;
  readonly #storage = new Map<string, StorageFaults>();
  /** The modules of the isolates that have an object, with the object's name. */
  readonly #members = new WeakMap<WorkerModule, string>();
  readonly #awake = new AwakeTime(({ worker }) => this.#members.get(worker));
  /** A gateway knows only what it has learnt with its environment. The keys are its options. */
  #gateways = new WeakMap<object, Env>();
  /** That of the first isolate, which serves the requests. */
  #gateway: WorkerModule['default'] | undefined;
  #isolates = 0;
  #cutOff = 'none';
  readonly #peerSockets: WeakRef<WebSocket>[] = [];

  private constructor(release: Release, options: SlowOptions) {
    const { members = 3, variables, conditions, peerMs = ROUND_TRIP_MS } = options;
    this.peerMs = () => peerMs;
    this.#conditions = { ...DEFAULTS, syncMs: 25, ...conditions };
    const own = { EDGETCD_FEATURE_DELAY: '0', ...variables };
    this.site = new Site((globals) => this.#slowed(release, globals), members, own);
    const { clock } = this.site;
    clock.lateMsMax = 0;
    // As on the platform, a timer belongs to the request that has set it.
    const after = clock.after.bind(clock);
    clock.after = (ms, callback) => {
      const request = requests.getStore();
      return after(ms, request ? () => requests.run(request, callback) : callback);
    };
  }

  static async run<T>(
    release: Release,
    options: SlowOptions,
    program: (slow: SlowSite) => Promise<T>,
  ): Promise<T> {
    const slow = new SlowSite(release, options);
    const { clock } = slow.site;
    const real = { setTimeout, clearTimeout, setInterval, clearInterval, Response };
    const clear = (timer?: { cancel?: () => void }) => timer?.cancel?.();
    const after = (callback: () => void, ms = 0) => ({
      cancel: clock.after(ms, callback),
      unref: () => {},
    });
    const every = (callback: () => void, ms: number) => {
      const tick = (): void => {
        timer.cancel = clock.after(ms, tick);
        callback();
      };
      const timer = after(tick, ms);
      return timer;
    };
    const timers = { setTimeout: after, setInterval: every };
    const clears = { clearTimeout: clear, clearInterval: clear };
    Object.assign(globalThis, timers, clears, { Response: WorkerResponse });
    const zeroMs = clock.nowMs() - performance.now();
    performance.now = () => clock.nowMs() - zeroMs;
    // Clients draw their pauses and ids.
    const { random } = Math;
    const prng = seededPrng(-slow.#conditions.seed);
    Math.random = prng.next;
    override(crypto, { getRandomValues: randomValuesOf(prng) });
    try {
      // The alarms of followers have phases of the wall clock. The seed decides, not the real time.
      const { restWatchdogMs: periodMs } = limits;
      const phaseMs = Math.floor(seededPrng(slow.#conditions.seed).next() * periodMs);
      const begun = slow
        .sleep(periodMs - (clock.nowMs() % periodMs) + phaseMs)
        .then(() => program(slow));
      return await clock.hurry(begun, DAY_MS);
    } finally {
      await slow.site[Symbol.asyncDispose]();
      slow.#awake[Symbol.dispose]();
      Object.assign(globalThis, real);
      Math.random = random;
      Reflect.deleteProperty(crypto, 'getRandomValues');
      Reflect.deleteProperty(performance, 'now');
    }
  }

  /** The time for which the platform would bill the objects. */
  get awakeMs(): number {
    return this.#awake.ms();
  }

  /** The same for one member, such as `m2`. */
  awakeMsOf(member: string): number {
    return this.#awake.ms(`edgetcd/${member}`);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.site.clock.after(ms, resolve));
  }

  /** Runs one request of a Worker. All gateways that it calls share its six connections. */
  request<T>(work: () => T): T {
    return requests.run(new Invocation(null, 1, CONNECTIONS), work);
  }

  /** Makes one call at a time. @returns the longest time between two replies */
  async gapMs(forMs: number, call: (i: number) => PromiseLike<unknown>): Promise<number> {
    const endMs = Date.now() + forMs;
    let longestMs = 0;
    for (let i = 0; Date.now() < endMs; i++) {
      const startMs = Date.now();
      await call(i);
      await this.sleep(125);
      longestMs = Math.max(longestMs, Date.now() - startMs);
    }
    return longestMs;
  }

  /** @param member such as `m1` or `clusters/a/m1` */
  stall(member: string, stallMs: number): void {
    this.#storageOf(`edgetcd/${member}`).inject({ stallMs, error: null });
  }

  /** The member loses its peers, but not its clients. All links between members close once. */
  cutOff(member: string): void {
    this.#cutOff = `edgetcd/${member}`;
    for (const socket of this.#peerSockets.splice(0)) socket.deref()?.close(1001);
  }

  /** The next request finds a gateway that knows nothing, as in a new isolate. */
  forget(): void {
    this.#gateways = new WeakMap();
  }

  /** The binding of a further gateway, which is in an isolate of its own. */
  gateway(options: object = {}): Site['binding'] {
    const isolate = {};
    // Each request has a context of its own.
    const door = () =>
      this.site.door('fetch', { ...options, isolate, context: { waitUntil: () => {} } });
    return { fetch: (input, init) => door().fetch(input, init) };
  }

  /** `gateway.binding` in the isolate of these options, with what it tells a client of itself. */
  embedded(options: object): Site['binding'] {
    const binding = must(this.#gateway, 'a gateway').binding(this.site.env, options);
    return { ...binding, ...this.site.door('binding', options) };
  }

  /** Deploys the same release again, which ends all objects and gateways at once. */
  deploy(): void {
    this.site.deploy(Reflect.get(globalThis, 'loadWorker'));
    this.forget();
  }

  /** The names of the members, the leader's first. */
  async roles(etcd: Etcd): Promise<string[]> {
    const { members } = await etcd.call('/v3/cluster/member/list', {});
    const { leader } = await etcd.call('/v3/maintenance/status', {});
    const names = members.map(({ name }) => name).sort();
    const first = must(members.find(({ ID }) => ID === leader)?.name, 'a leader');
    return [first, ...names.filter((name) => name !== first)];
  }

  #storageOf(object: string): StorageFaults {
    const { seed } = this.#conditions;
    const storage =
      this.#storage.get(object) ??
      new StorageFaults(this.#conditions, seededPrng(100 * seed + this.#storage.size));
    this.#storage.set(object, storage);
    return storage;
  }

  /** One isolate, which has the gateway or one object. */
  #slowed(release: Release, globals: object): WorkerModule {
    const slow = this;
    let gate: OutputGate | null = null;
    let name = '';
    let freeMs = 0;
    let started: Promise<void> | null = null;
    const { WebSocketPair: Pair } = globals as { WebSocketPair: typeof WebSocketPair };
    function GuardedPair() {
      const pair = new Pair();
      slow.#billed(pair[0]);
      gate?.guarded(pair[1]);
      return pair;
    }
    // The seed also decides the elections, of which a few need several rounds.
    const prng = seededPrng(1_000 * this.#conditions.seed + this.#isolates++);
    const getRandomValues = randomValuesOf(prng);
    const crypto = { ...(globals as { crypto: object }).crypto, getRandomValues };
    class LaggingDate extends (globals as { Date: DateConstructor }).Date {
      static override now = () => slow.site.clock.nowMs() - slow.clockLagMs(name);
    }
    const worker = release({ ...globals, crypto, Date: LaggingDate, WebSocketPair: GuardedPair });
    const Member = worker.EtcdMember as unknown as MemberClass;
    class EtcdMember extends Member {
      constructor(ctx: DurableObjectState, env: Env) {
        name = ctx.id.name ?? '';
        // An object that was evicted gets the same context again.
        gate ??= slow.#gateOf(ctx);
        slow.#members.set(module, name);
        started = slow.startMs > 0 ? slow.sleep(slow.startMs) : null;
        super(
          ctx,
          slow.#distant(env, gate, (to) => slow.peerMs(name, to), name),
        );
      }
    }
    for (const method of [...CALLS, 'fetch', 'alarm']) {
      const own: Method = Reflect.get(Member.prototype, method);
      // A member also calls its own methods, at once.
      let isInside = false;
      override(EtcdMember.prototype, {
        async [method](this: object, ...values: unknown[]) {
          if (isInside) return own.apply(this, values);
          slow.requests++;
          slow.calls.push({ object: name, method, values });
          if (started) await started;
          freeMs = Math.max(freeMs, Date.now()) + slow.callMs;
          if (slow.callMs > 0) await slow.sleep(freeMs - Date.now());
          isInside = true;
          const work = own.apply(this, values);
          isInside = false;
          const reply = await gate?.hold(await work);
          if (!(reply instanceof Response) || reply.body === null) return reply;
          const delay = () => ({ durable: gate?.durable ?? null, ms: 0 });
          return new Response(delayBody(reply.body, delay), reply);
        },
      });
    }
    const received: Method = Reflect.get(Member.prototype, 'webSocketMessage');
    override(EtcdMember.prototype, {
      // The object stays billed until the gate has let its reply pass.
      async webSocketMessage(this: object, ...values: unknown[]) {
        await received.apply(this, values);
        await gate?.durable;
      },
    });
    const module = { default: this.#slowedGateway(worker), EtcdMember } as unknown as WorkerModule;
    this.#gateway ??= module.default;
    return module;
  }

  /** Calls whose options have the same `isolate` reach the same gateway. */
  #slowedGateway({ default: gateway }: WorkerModule): WorkerModule['default'] {
    const envOf = (env: object, { isolate = this, tripMs }: GatewayOptions = {}) => {
      const { gatewayMs } = this;
      const own =
        this.#gateways.get(isolate) ?? this.#distant(env as Env, null, tripMs ?? (() => gatewayMs));
      this.#gateways.set(isolate, own);
      return this.wrapEnv(own);
    };
    return {
      ...gateway,
      fetch: (request, env, options) => gateway.fetch(request, envOf(env, options), options),
      binding: (env, options) => gateway.binding(envOf(env, options), options),
    };
  }

  #gateOf(ctx: DurableObjectState): OutputGate {
    const gate = new OutputGate(this.#storageOf(ctx.id.name ?? ''), (why) => ctx.abort(why));
    const { storage } = ctx;
    const lateMs = this.#conditions.alarmDelayMsMin;
    const setAlarm = storage.setAlarm.bind(storage);
    override(storage, {
      setAlarm: (atMs: number) => {
        this.rowsWritten++;
        return setAlarm(atMs + lateMs);
      },
    });
    const exec = storage.sql.exec.bind(storage.sql);
    override(storage.sql, {
      exec: (...values: Parameters<typeof exec>) => {
        const cursor = exec(...values);
        this.rowsRead += cursor.rowsRead;
        this.rowsWritten += cursor.rowsWritten;
        return cursor;
      },
    });
    gate.guard(ctx);
    // The platform itself answers a ping, whatever the gate holds.
    const accept = ctx.acceptWebSocket.bind(ctx);
    override(ctx, {
      acceptWebSocket: (socket: WebSocket, tags?: string[]) => {
        accept(socket, tags);
        const [gated, direct] = [socket.send, Object.getPrototypeOf(socket).send];
        const send = (data: unknown) => (data === 'pong' ? direct : gated).call(socket, data);
        override(socket, { send });
      },
    });
    return gate;
  }

  /** The platform bills the messages that an object receives. */
  #billed(socket: WebSocket): void {
    const send = socket.send.bind(socket);
    override(socket, {
      send: (data: string | ArrayBuffer) => {
        if (data !== 'ping') this.requests += SOCKET_MESSAGE;
        send(data);
      },
    });
  }

  #distant(env: Env, gate: OutputGate | null, roundTripMs: (to: string) => number, from = ''): Env {
    const MEMBER = distantNamespace(env.MEMBER, {
      created: () => {},
      durable: () => gate?.durable ?? null,
      roundTripMs,
      invocation: () =>
        (gate ? null : (requests.getStore() ?? this.invocation)) ?? new Invocation(null),
      arrives: (object) => {
        const error = this.refuse(object);
        if (error) throw error;
        if (gate && [from, object].includes(this.#cutOff)) throw new Error(LOST);
      },
      opened: (socket) => {
        if (gate === null) return;
        this.#peerSockets.push(new WeakRef(socket));
        // An object receives the peer's replies, and the price list does not exempt them.
        socket.addEventListener('message', () => {
          this.requests += SOCKET_MESSAGE;
        });
      },
      isRefused: () => false,
      passesSockets: false,
    });
    return { ...env, MEMBER };
  }
}

function randomValuesOf(prng: Prng): (view: ArrayBufferView) => ArrayBufferView {
  return (view) => {
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    for (let i = 0; i < bytes.length; i++) bytes[i] = 256 * prng.next();
    return view;
  };
}
