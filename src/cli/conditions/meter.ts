import { billing } from '../../shared/config/prices.ts';
import type { Scope } from './invocation.ts';
import { override } from './override.ts';

/** What the platform bills for an object, since the runtime started. */
export interface Bill {
  requests: number;
  rowsRead: number;
  rowsWritten: number;
  /** While the object could not hibernate. */
  activeSeconds: number;
}

type Cursor = Pick<Bill, 'rowsRead' | 'rowsWritten'>;

/**
 * Counts the bill of one instance at its boundary to the runtime. It shares no code with the
 * product's own meter, so that each checks the other.
 */
export class Meter {
  readonly #bill: Bill;
  readonly #scope: Scope<Meter> | null;
  readonly #timers = new Map<unknown, () => void>();
  #holds = 0;
  #countedMs = 0;

  constructor(bill: Bill, scope: Scope<Meter> | null) {
    this.#bill = bill;
    this.#scope = scope;
  }

  /** Makes each timer hold the object that sets it. */
  static countTimers(scope: Scope<Meter>): void {
    const [set, clear] = [setTimeout, clearTimeout];
    override(globalThis, {
      setTimeout: (callback: (...args: unknown[]) => void, ms?: number, ...args: unknown[]) => {
        const meter = scope.getStore();
        if (meter === undefined) return set(callback, ms, ...args);
        const handle = set(() => {
          try {
            callback(...args);
          } finally {
            meter.#endTimer(handle);
          }
        }, ms);
        meter.#timers.set(handle, meter.hold());
        return handle;
      },
      clearTimeout: (handle: Parameters<typeof clear>[0]) => {
        clear(handle);
        const meter = scope.getStore();
        if (meter !== undefined) meter.#endTimer(handle);
      },
    });
  }

  /** Whether the code that runs belongs to an event of this instance. */
  get isInside(): boolean {
    return this.#scope?.getStore() === this;
  }

  /** Runs an event. @param requests what it counts as */
  event<R>(requests: number, work: () => R): R {
    this.#bill.requests += requests;
    const release = this.hold();
    try {
      const result = this.#scope ? this.#scope.run(this, work) : work();
      Promise.resolve(result).then(release, release);
      return result;
    } catch (error) {
      release();
      throw error;
    }
  }

  /** Keeps the object from hibernating until the returned function is called. */
  hold(): () => void {
    this.#change(1);
    let isHeld = true;
    return () => {
      if (isHeld) this.#change(-1);
      isHeld = false;
    };
  }

  /** A cursor counts its rows while the caller reads them. */
  statement(cursor: Cursor): void {
    queueMicrotask(() => {
      this.#bill.rowsRead += cursor.rowsRead;
      this.#bill.rowsWritten += cursor.rowsWritten;
    });
  }

  /** A socket that the object accepts itself holds it while it is open, whichever end it has. */
  socket(socket: WebSocket): void {
    const accept = socket.accept.bind(socket);
    const listen = socket.addEventListener.bind(socket) as (
      type: string,
      listener: (event: Event) => void,
    ) => void;
    override(socket, {
      addEventListener: (type: string, listener: (event: Event) => void) => {
        const requests = type === 'message' ? SOCKET_MESSAGE : 0;
        listen(type, (event) => this.event(requests, () => listener(event)));
      },
      accept: (...options: Parameters<WebSocket['accept']>) => {
        accept(...options);
        const release = this.hold();
        for (const type of ['close', 'error']) listen(type, release);
      },
    });
  }

  #endTimer(handle: unknown): void {
    this.#timers.get(handle)?.();
    this.#timers.delete(handle);
  }

  #change(holds: number): void {
    const nowMs = Math.max(Date.now(), this.#countedMs);
    if (this.#holds > 0) this.#bill.activeSeconds += (nowMs - this.#countedMs) / 1_000;
    this.#countedMs = nowMs;
    this.#holds += holds;
  }
}

/** What a message on a WebSocket counts as, in requests. */
export const SOCKET_MESSAGE = 1 / billing.socketMessagesPerRequest;
