import { type Delay, delaySocket, pass, sleep } from '../../../src/cli/conditions/delivery.ts';
import type { LinkFault, SenderEnd } from './shape.ts';

/** Runs in workerd, around the unchanged Worker. The test posts faults here, and gets the last. */
export const FAULTS_PATH = '/system-test/faults';

export const SENDER_ENDS: readonly SenderEnd[] = [
  'without subrequests',
  'before it sends',
  'after it has sent',
];

export interface Faults {
  link: { readonly member: string; readonly kind: LinkFault } | null;
  /** The share of the gateway's calls that fail, and of the batches whose sender is ended. */
  errorShare: number;
  /** The platform ends the sender of the next large batch. */
  endsSender: SenderEnd | null;
  /** A member or a replica whose object the platform resets at once. */
  reset: string;
}

type WorkerModule = Pick<typeof import('../../../src/worker.ts'), 'default' | 'EtcdMember'>;
type Env = ConstructorParameters<WorkerModule['EtcdMember']>[1];
type Interval = ReturnType<typeof setInterval>;
type Stub = Record<string, (...args: unknown[]) => Promise<unknown>>;

/** Objects have no bandwidth limit that a test could set, so a slow link is a distant one. */
const SLOW_LINK_MS = 150;
/** The clients of the load rarely have so many calls in one batch. */
const LARGE_BATCH = 5;
const POLL_MS = 50;
/** Longer than any client waits. */
const ENDED_MS = 60_000;

/** Errors of the platform for a call that never reached the object. */
const BEFORE = [
  ['Durable Object is overloaded. Too many requests queued.', { overloaded: true }],
  ['Durable Object is overloaded. Requests queued for too long.', { overloaded: true }],
  ['Network connection lost.', { retryable: true }],
] as const;

/** Errors of the platform that end a call which has taken effect. */
const AFTER = [
  [
    'Durable Object storage operation exceeded timeout which caused object to be reset.',
    { overloaded: true, durableObjectReset: true },
  ],
  ["Durable Object's isolate exceeded its memory limit and was reset.", { overloaded: true }],
  [
    'Durable Object reset because its code was updated.',
    { retryable: true, durableObjectReset: true },
  ],
  ['Network connection lost.', { retryable: true }],
] as const;

/** The Worker on a platform that fails. Locally all objects share an isolate, and so the faults. */
export function withFaults(worker: WorkerModule): WorkerModule {
  const faults: Omit<Faults, 'reset'> = { link: null, errorShare: 0, endsSender: null };
  const intervals = trackIntervals();
  const objects = new Set<string>();
  const gatewayEnvs = new WeakMap<object, object>();

  const failing = async (
    call: () => Promise<unknown>,
    method: string,
    _: string,
    [calls]: unknown[],
  ) => {
    const batchSize = method === 'batch' ? (calls as unknown[]).length : 0;
    const { endsSender } = faults;
    if (endsSender && batchSize >= LARGE_BATCH) {
      faults.endsSender = null;
      return endSender(endsSender, call, intervals);
    }
    if (batchSize > 0 && Math.random() < faults.errorShare)
      return endSender(anyOf(SENDER_ENDS), call, intervals);
    if (Math.random() < faults.errorShare / 2) throw platformError(BEFORE);
    const result = await call();
    // A stream that has begun fails in its body instead.
    if (method !== 'fetch' && Math.random() < faults.errorShare / 2) throw platformError(AFTER);
    return result;
  };

  const faultBetween = (ends: readonly string[]): LinkFault | null => {
    const { link } = faults;
    return link && ends.some((name) => name.endsWith(`/${link.member}`)) ? link.kind : null;
  };

  /** A promise of one object cannot wake another, so a held message polls. */
  const delayBetween = (...ends: string[]): Delay => {
    const healed = async () => {
      while (faultBetween(ends) === 'cut') await sleep(POLL_MS);
    };
    const fault = faultBetween(ends);
    return { durable: fault === 'cut' ? healed() : null, ms: fault === 'slow' ? SLOW_LINK_MS : 0 };
  };

  class EtcdMember extends worker.EtcdMember {
    constructor(ctx: DurableObjectState, env: Env) {
      const own = ctx.id.name ?? '';
      const linked = intercept(env, async (call, method, peer) => {
        // The directory of named clusters is no peer.
        if (!['fetch', 'raft', 'feed', 'push'].includes(method)) return call();
        const delay = () => delayBetween(own, peer);
        await pass(delay());
        const result = await call();
        if (result instanceof Response && result.webSocket)
          delaySocket(result.webSocket, delay, delay);
        await pass(delay());
        return result;
      });
      super(ctx, linked);
      objects.add(own);
    }

    reset(): void {
      this.ctx.abort('the system test resets the object');
    }
  }

  const fetch: WorkerModule['default']['fetch'] = async (request, env, context) => {
    if (new URL(request.url).pathname !== FAULTS_PATH) {
      // The gateway keeps its state for each env.
      if (!gatewayEnvs.has(env)) gatewayEnvs.set(env, intercept(env, failing));
      return worker.default.fetch(request, gatewayEnvs.get(env) as typeof env, context);
    }
    const { reset, ...changes } = (await request.json()) as Partial<Faults>;
    const before = Response.json(faults);
    Object.assign(faults, changes);
    const stubs = [...objects].filter((name) => name.endsWith(`/${reset}`));
    await Promise.allSettled(stubs.map((name) => namespaceOf(env).getByName(name)['reset']?.()));
    return before;
  };

  return { default: { ...worker.default, fetch }, EtcdMember };
}

function namespaceOf(env: object) {
  return (env as { MEMBER: { getByName(name: string, ...options: unknown[]): Stub } }).MEMBER;
}

/** The env with a namespace whose stubs make each call through a function. */
function intercept<E extends object>(
  env: E,
  through: (
    call: () => Promise<unknown>,
    method: string,
    object: string,
    args: unknown[],
  ) => Promise<unknown>,
): E {
  const getByName = (name: string, ...options: unknown[]): Stub => {
    const stub = namespaceOf(env).getByName(name, ...options);
    const get = (_: Stub, method: string) =>
      method === 'then'
        ? undefined
        : (...args: unknown[]) => through(async () => stub[method]?.(...args), method, name, args);
    return new Proxy({}, { get });
  };
  return { ...env, MEMBER: { getByName } };
}

/** The intervals that run in the isolate from now on. */
function trackIntervals(): ReadonlySet<Interval> {
  const running = new Set<Interval>();
  const [set, clear] = [setInterval.bind(globalThis), clearInterval.bind(globalThis)];
  Object.assign(globalThis, {
    setInterval(callback: () => void, ms: number): Interval {
      const interval = set(callback, ms);
      running.add(interval);
      return interval;
    },
    clearInterval(interval: Interval): void {
      running.delete(interval);
      clear(interval);
    },
  });
  return running;
}

/**
 * What the other requests of a batch see when the platform ends its sender: no reply and no beats,
 * whether or not the batch was sent. Or the sender has no subrequests left.
 */
async function endSender(
  end: SenderEnd,
  call: () => Promise<unknown>,
  intervals: ReadonlySet<Interval>,
): Promise<never> {
  if (end === 'without subrequests') throw new Error('Too many subrequests.');
  if (end === 'after it has sent') await call();
  // workerd lets a request clear only its own timers, so those of other requests go on.
  for (const interval of intervals) clearTimeout(interval);
  await sleep(ENDED_MS);
  throw new Error('Network connection lost.');
}

function platformError(errors: readonly (readonly [string, object])[]): Error {
  const [message, properties] = anyOf(errors);
  return Object.assign(new Error(message), properties);
}

function anyOf<T>(choices: readonly T[]): T {
  return choices[Math.floor(Math.random() * choices.length)] as T;
}
