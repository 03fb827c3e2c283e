import { silenceLimits } from '../../shared/config/calls/silence.ts';
import { delaySocket, sleep } from './delivery.ts';
import { override, replaced } from './override.ts';
import type { StorageFaults } from './storage_faults.ts';

const TIMEOUT =
  'Durable Object storage operation exceeded timeout which caused object to be reset.';
/** A promise of one request cannot wake another, so a write polls for the end of a stall. */
const POLL_MS = 50;

/**
 * The output gate of an object with slow storage: what the object sends waits until its earlier
 * writes are durable. A local runtime has one too, but opens it at once.
 */
export class OutputGate {
  readonly #storage: Pick<StorageFaults, 'nextMs' | 'isStalled'>;
  readonly #reset: (reason: string) => void;
  #wroteMs = 0;
  #durable: Promise<void> | null = null;
  readonly #sockets = new WeakSet<WebSocket>();

  constructor(
    storage: Pick<StorageFaults, 'nextMs' | 'isStalled'>,
    reset: (reason: string) => void,
  ) {
    this.#storage = storage;
    this.#reset = reset;
  }

  /** Resolves when all earlier writes are durable; null if they are. */
  get durable(): Promise<void> | null {
    return this.#durable;
  }

  /** Passes on a response when all earlier writes are durable. */
  async hold<T>(response: T): Promise<T> {
    await this.#durable;
    return response;
  }

  /** Puts storage and hibernating sockets of the object behind this gate. */
  guard(ctx: DurableObjectState): void {
    const accept = ctx.acceptWebSocket.bind(ctx);
    const sockets = ctx.getWebSockets.bind(ctx);
    const members = {
      storage: this.#guardedStorage(ctx.storage),
      acceptWebSocket: (socket: WebSocket, tags?: string[]) => accept(this.guarded(socket), tags),
      getWebSockets: (tag?: string) => sockets(tag).map((socket) => this.guarded(socket)),
    };
    override(ctx, members);
  }

  /**
   * Puts the sockets behind this gate that the object opens for its peers. It does so before it
   * waits for anything, so no other object can get a pair of this one.
   */
  guardPairs<T>(open: () => T, opened: (own: WebSocket) => void): T {
    const scope = globalThis as unknown as { WebSocketPair: typeof WebSocketPair };
    const Pair = scope.WebSocketPair;
    const guarded = () => {
      const pair = new Pair();
      opened(this.guarded(pair[1]));
      return pair;
    };
    // A function that returns an object can replace a class.
    scope.WebSocketPair = function WebSocketPair() {
      return guarded();
    } as unknown as typeof Pair;
    try {
      return open();
    } finally {
      scope.WebSocketPair = Pair;
    }
  }

  /** Messages of the object wait for its writes. */
  guarded(socket: WebSocket): WebSocket {
    if (this.#sockets.has(socket)) return socket;
    this.#sockets.add(socket);
    const sent = () => ({ durable: this.#durable, ms: 0 });
    delaySocket(socket, sent, () => ({ durable: null, ms: 0 }));
    return socket;
  }

  #guardedStorage(storage: DurableObjectStorage): DurableObjectStorage {
    const { sql } = storage;
    const written = <A extends unknown[], R>(write: (...args: A) => R) => {
      return (...args: A): R => {
        this.#wrote();
        return write(...args);
      };
    };
    const exec = (query: string, ...bindings: unknown[]) => {
      if (isWrite(query)) this.#wrote();
      return sql.exec(query, ...bindings);
    };
    const guarded = {
      sql: replaced(sql, { exec }),
      setAlarm: written((at: number | Date) => storage.setAlarm(at)),
      deleteAlarm: written(() => storage.deleteAlarm()),
      sync: async () => {
        const { durable } = this;
        await storage.sync();
        await durable;
      },
    };
    return replaced(storage, guarded);
  }

  /** The writes of a millisecond are one transaction: a timer for each row would cost too much. */
  #wrote(): void {
    const nowMs = Date.now();
    if (this.#durable !== null && nowMs === this.#wroteMs) return;
    this.#wroteMs = nowMs;
    const durable = Promise.all([this.#durable, this.#commit(nowMs)]).then(() => {
      if (this.#durable === durable) this.#durable = null;
    });
    this.#durable = durable;
  }

  async #commit(startMs: number): Promise<void> {
    const { stallMsMax } = silenceLimits;
    await sleep(Math.min(this.#storage.nextMs(), stallMsMax));
    while (Date.now() < startMs + stallMsMax) {
      if (!this.#storage.isStalled) return;
      await sleep(POLL_MS);
    }
    this.#reset(TIMEOUT);
    // Nothing passes this gate any more.
    return new Promise(() => {});
  }
}

export function isWrite(query: string): boolean {
  return !/^\s*(SELECT|PRAGMA)\b/i.test(query);
}
