import { limits } from '../../shared/config.ts';
import type { WatchSink } from './watcher.ts';

/** The largest share of the budget for one sink. */
const SINK_SHARE = 1 / 16;
/** The buffers are measured again when this share of the budget was added. */
const MEASURED_SHARE = 1 / 8;

/**
 * Limits what is buffered for slow clients. A full sink gets more once its buffer is nearly empty.
 * Events that it misses are read from history later, which takes no memory, but much more time. So
 * a sink may buffer a burst of large events while most of the budget is free. While all sinks
 * together exceed the budget, only those with an empty buffer get more, so that many clients that
 * do not read cannot starve the others.
 */
export class BufferBudget {
  readonly #sinks = new Set<WatchSink>();
  /** Sinks that call back when they can take more. */
  readonly #waiting = new Set<WatchSink>();
  readonly #bytesMax: number;
  readonly #onRoom: () => void;
  /** Of all sinks. An upper bound, since buffers drain without notice. */
  #bufferedBytes = 0;
  /** The buffers are measured when their bound exceeds this. */
  #measureAt: number;
  readonly #largestBytes: number;
  /** A sink with more than this in its buffer gets no events. */
  #sinkBytesMax: number;

  /**
   * @param bytesMax of all buffers
   * @param onRoom called when a full sink can take more
   */
  constructor(bytesMax: number, onRoom: () => void) {
    this.#bytesMax = bytesMax;
    this.#onRoom = onRoom;
    this.#measureAt = bytesMax / 2;
    const burstBytes = Math.min(limits.watchBurstBytes, bytesMax * SINK_SHARE);
    this.#largestBytes = Math.max(limits.streamHighWaterBytes, burstBytes);
    this.#sinkBytesMax = this.#largestBytes;
  }

  get sinks(): Iterable<WatchSink> {
    return this.#sinks;
  }

  add(sink: WatchSink): void {
    this.#sinks.add(sink);
  }

  delete(sink: WatchSink): void {
    this.#sinks.delete(sink);
    this.#waiting.delete(sink);
  }

  /** Whether the sink can take more now. If not, `onRoom` is called later. */
  hasRoom(sink: WatchSink): boolean {
    if (this.#waiting.has(sink)) return false;
    if (sink.bufferedBytes <= this.#sinkBytesMax) return true;
    this.#waiting.add(sink);
    sink.drained(() => {
      if (this.#waiting.delete(sink)) this.#onRoom();
    });
    return false;
  }

  /** The buffer of a sink has grown. */
  added(bytes: number): void {
    if (bytes <= 0) return;
    this.#bufferedBytes += bytes;
    if (this.#bufferedBytes > this.#measureAt) this.#measure();
  }

  /** Measures the buffers again if they were too full: they have drained since. */
  recheck(): void {
    if (this.#sinkBytesMax < this.#largestBytes) this.#measure();
  }

  #measure(): void {
    let bytes = 0;
    for (const sink of this.#sinks) bytes += sink.bufferedBytes;
    const bytesMax = this.#bytesMax;
    this.#bufferedBytes = bytes;
    this.#measureAt = Math.max(bytesMax / 2, bytes + bytesMax * MEASURED_SHARE);
    if (bytes > bytesMax) this.#sinkBytesMax = 0;
    else if (bytes > bytesMax / 2) this.#sinkBytesMax = limits.streamHighWaterBytes;
    else this.#sinkBytesMax = this.#largestBytes;
  }
}
