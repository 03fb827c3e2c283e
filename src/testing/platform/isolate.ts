import type { ClusterClock } from '../clock.ts';
import { workerGlobals } from './globals.ts';
import type { SocketEnd } from './web_socket.ts';
import type { WorkerModule } from './worker_module.ts';

/** The Worker as a function of its globals. The build puts it in front of this code. */
declare const loadWorker: (globals: object) => WorkerModule;

/**
 * One run of the Worker's code, with timers and sockets of its own. It can be ended at any time;
 * its timers and sockets then do nothing any more. Each member of a test cluster is one such run,
 * so tests use the real product, on the small stand-ins for the platform in this folder and ../sql.
 */
export class Isolate {
  readonly worker: WorkerModule;
  readonly #endings = new Set<() => void>();
  readonly #sockets = new WeakMap<SocketEnd, () => void>();
  readonly #clock: ClusterClock;
  #holds = 0;
  #heldMs: number;
  #isOver = false;

  constructor(clock: ClusterClock) {
    this.#clock = clock;
    this.#heldMs = clock.nowMs();
    this.worker = loadWorker(workerGlobals(clock, this));
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** For how long no timer, call, stream or socket has kept the run in memory. */
  get idleMs(): number {
    return this.#holds > 0 ? 0 : this.#clock.nowMs() - this.#heldMs;
  }

  /** Keeps the run in memory. @returns a function that ends this */
  hold(): () => void {
    this.#holds++;
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.#holds--;
      this.#heldMs = this.#clock.nowMs();
    };
  }

  /** Calls back when the run ends. @returns a function that removes the callback */
  whenOver(callback: () => void): () => void {
    this.#endings.add(callback);
    return () => this.#endings.delete(callback);
  }

  /** The socket breaks when the run ends. */
  adopt(socket: SocketEnd): void {
    const forget = this.whenOver(() => socket.break());
    const release = this.hold();
    const leave = (): void => {
      forget();
      release();
    };
    socket.whenClosed(leave);
    this.#sockets.set(socket, leave);
  }

  /** The socket may outlast the run, and does not keep it in memory. */
  disown(socket: SocketEnd): void {
    this.#sockets.get(socket)?.();
  }

  /** Logs the failure of work that nobody awaits. After the end, all use of storage fails. */
  report(error: unknown): void {
    if (!this.#isOver) console.error(error);
  }

  end(): void {
    this.#isOver = true;
    const endings = [...this.#endings];
    this.#endings.clear();
    for (const each of endings) each();
  }
}
