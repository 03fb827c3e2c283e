import { Isolate } from '../../../src/testing/platform/isolate.ts';

interface Awake {
  readonly object: string;
  readonly sinceMs: number;
  readonly forget: () => void;
  holds: number;
}

/** Adds up the time for which timers, calls, streams and sockets keep objects in memory. */
export class AwakeTime {
  readonly #awake = new Map<Isolate, Awake>();
  readonly #hold = Isolate.prototype.hold;
  readonly #pastMs = new Map<string, number>();

  /** @param objectOf undefined for the isolate of a gateway, whose time is free */
  constructor(objectOf: (isolate: Isolate) => string | undefined) {
    const time = this;
    Isolate.prototype.hold = function (this: Isolate) {
      const release = time.#hold.call(this);
      const object = objectOf(this);
      return object === undefined || this.isOver ? release : time.#count(this, object, release);
    };
  }

  /** The time of one object, by default of all. */
  ms(name?: string): number {
    const open = [...this.#awake.values()].map(
      (it) => [it.object, Date.now() - it.sinceMs] as const,
    );
    const times = [...this.#pastMs, ...open].filter(([object]) => object === (name ?? object));
    return times.reduce((sum, [, ms]) => sum + ms, 0);
  }

  [Symbol.dispose](): void {
    Isolate.prototype.hold = this.#hold;
  }

  #count(isolate: Isolate, object: string, release: () => void): () => void {
    const awake = this.#awake.get(isolate) ?? {
      object,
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
    const { object, sinceMs } = awake;
    this.#pastMs.set(object, (this.#pastMs.get(object) ?? 0) + Date.now() - sinceMs);
  }
}
