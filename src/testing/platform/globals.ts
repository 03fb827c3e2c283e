import type { ClusterClock } from '../clock.ts';
import { FixedLengthStream, WorkerRequest, WorkerResponse } from './http.ts';
import { SocketEnd } from './web_socket.ts';

/** The run of the Worker to which the globals belong. */
interface Run {
  readonly isOver: boolean;
  /** Keeps the run in memory. @returns a function that ends this */
  hold(): () => void;
  /** The run uses this end of a WebSocket. */
  adopt(socket: SocketEnd): void;
  report(error: unknown): void;
}

/** The globals that the Worker gets from the platform, except those that Node has as well. */
export function workerGlobals(clock: ClusterClock, run: Run): object {
  return {
    ...timersOf(clock, run),
    console: consoleOf(run),
    reportError: (error: unknown) => run.report(error),
    Date: dateOf(clock),
    crypto: cryptoOf(clock),
    Request: WorkerRequest,
    Response: WorkerResponse,
    FixedLengthStream,
    WebSocket: { OPEN: 1 },
    WebSocketPair: function WebSocketPair() {
      const [theirs, ours] = SocketEnd.pair(clock);
      run.adopt(ours);
      return { 0: theirs, 1: ours };
    },
    WebSocketRequestResponsePair: function WebSocketRequestResponsePair(
      request: string,
      response: string,
    ) {
      return { request, response };
    },
  };
}

/** A timer is represented by the function that cancels it. */
type Cancel = () => void;

function timersOf(clock: ClusterClock, run: Run): object {
  const setTimeout = (callback: () => void, ms = 0): Cancel => {
    const release = run.hold();
    const cancel = clock.after(ms, () => {
      release();
      if (!run.isOver) callback();
    });
    return () => {
      release();
      cancel();
    };
  };
  const setInterval = (callback: () => void, ms: number): Cancel => {
    let cancel: Cancel = () => {};
    const next = (): void => {
      cancel = setTimeout(() => {
        next();
        callback();
      }, ms);
    };
    next();
    return () => cancel();
  };
  const clear = (timer?: Cancel): void => timer?.();
  return { setTimeout, setInterval, clearTimeout: clear, clearInterval: clear };
}

/** On the platform, a run that has ended cannot go on to report the loss of its storage. */
function consoleOf(run: Run): object {
  return new Proxy({}, { get: (_, name) => (run.isOver ? () => {} : Reflect.get(console, name)) });
}

function dateOf(clock: ClusterClock): DateConstructor {
  return class ClusterDate extends Date {
    constructor(...values: number[]) {
      super(...((values.length === 0 ? [clock.nowMs()] : values) as [number]));
    }
    static override now(): number {
      return clock.nowMs();
    }
  } as DateConstructor;
}

/** WebCrypto computes in other threads, and the time must not be moved meanwhile. */
function cryptoOf(clock: ClusterClock): object {
  const subtle = new Proxy(crypto.subtle, {
    get: (target, name) => {
      const method: unknown = Reflect.get(target, name);
      if (typeof method !== 'function') return method;
      return (...values: unknown[]) => clock.during(method.apply(target, values));
    },
  });
  return {
    subtle,
    getRandomValues: (array: Uint8Array) => crypto.getRandomValues(array),
    randomUUID: () => crypto.randomUUID(),
  };
}
