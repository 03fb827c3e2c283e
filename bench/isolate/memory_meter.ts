import { setTimeout as sleep } from 'node:timers/promises';
import type { IsolateMemory } from './inspector.ts';
import type { SharedIsolate } from './shared_isolate.ts';

const sampleMs = 250;
/** What the platform allows an isolate. */
export const isolateBytesMax = 128 * 1024 * 1024;

/** The highest values during a phase. */
export interface Peak {
  heap: number;
  buffers: number;
  /** Of heap and buffers at one time. */
  total: number;
  /** How many samples were above the limit until the meter collected the garbage. */
  excesses: number;
}

/** Samples the memory of an isolate, and enforces the platform's limit on heap and buffers. */
export class MemoryMeter {
  readonly #isolate: SharedIsolate;
  #peak: Peak = { heap: 0, buffers: 0, total: 0, excesses: 0 };
  #error: Error | null = null;
  #isOver = false;

  /** @param collects the garbage before each sample */
  constructor(isolate: SharedIsolate, collects = false) {
    this.#isolate = isolate;
    void this.#run(collects).catch((error: Error) => {
      this.#error = error;
    });
  }

  /** The peak since the last call. @throws if the isolate needed more than the limit, or ended */
  takePeak(): Peak {
    this.check();
    const peak = this.#peak;
    this.#peak = { heap: 0, buffers: 0, total: 0, excesses: 0 };
    return peak;
  }

  /** @throws if the isolate needed more than the limit, or ended */
  check(): void {
    const failure = this.#isolate.failure();
    if (failure !== null) throw new Error(failure);
    if (this.#error !== null) throw this.#error;
  }

  stop(): void {
    this.#isOver = true;
  }

  async #run(collects: boolean): Promise<void> {
    const { inspector } = this.#isolate;
    while (!this.#isOver) {
      let memory = await inspector.memory(collects);
      // V8 does not count buffers towards its limit. Only what a collection leaves is in use.
      if (totalOf(memory) > isolateBytesMax) {
        this.#peak.excesses++;
        memory = await inspector.memory(true);
      }
      this.#record(memory);
      if (totalOf(memory) > isolateBytesMax) {
        const { heap, buffers } = memory;
        throw new Error(
          `the isolate needs ${inMiB(heap)} MiB of heap, ${inMiB(buffers)} of buffers`,
        );
      }
      await sleep(sampleMs);
    }
  }

  #record(memory: IsolateMemory): void {
    const peak = this.#peak;
    peak.heap = Math.max(peak.heap, memory.heap);
    peak.buffers = Math.max(peak.buffers, memory.buffers);
    peak.total = Math.max(peak.total, totalOf(memory));
  }
}

export function totalOf({ heap, buffers }: IsolateMemory): number {
  return heap + buffers;
}

export function inMiB(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(0);
}
