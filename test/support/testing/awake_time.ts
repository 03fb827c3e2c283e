import { Isolate } from '../../../src/testing/platform/isolate.ts';

interface Awake {
  readonly sinceMs: number;
  readonly forget: () => void;
  holds: number;
}

/** Adds up the time for which timers, calls, streams and sockets keep objects in memory. */
export class AwakeTime {
  readonly #awake = new Map<Isolate, Awake>();
  readonly #hold = Isolate.prototype.hold;
  #pastMs = 0;

  /** @param hasObject false for the isolate of a gateway, whose time is free */
  constructor(hasObject: (isolate: Isolate) => boolean) {
    const time = this;
    Isolate.prototype.hold = function (this: Isolate) {
      const release = time.#hold.call(this);
      return hasObject(this) && !this.isOver ? time.#count(this, release) : release;
    };
  }

  get ms(): number {
    const open = [...this.#awake.values()].map(({ sinceMs }) => Date.now() - sinceMs);
    return open.reduce((sum, ms) => sum + ms, this.#pastMs);
  }

  [Symbol.dispose](): void {
    Isolate.prototype.hold = this.#hold;
  }

  #count(isolate: Isolate, release: () => void): () => void {
    const awake = this.#awake.get(isolate) ?? {
      sinceMs: Date.now(),
      forget: isolate.whenOver(() => this.#end(isolate)),
      holds: 0,
    };
    this.#awake.set(isolate, awake);
    awake.holds++;
    let isHeld = true;
    return () => {
      release();
      if (isHeld && --awake.holds === 0) this.#end(isolate);
      isHeld = false;
    };
  }

  #end(isolate: Isolate): void {
    const awake = this.#awake.get(isolate);
    if (awake === undefined) return;
    this.#awake.delete(isolate);
    awake.forget();
    this.#pastMs += Date.now() - awake.sinceMs;
  }
}
