import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import { EMPTY_BYTES, textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

/** Whether the live keys were too large, and the store at that time. */
interface Measurement {
  readonly isTooLarge: boolean;
  readonly sizeBytes: number;
  readonly revision: number;
  readonly atMs: number;
}

const NONE: Measurement = { isTooLarge: false, sizeBytes: 0, revision: 0, atMs: 0 };

/**
 * Decides whether a store is too large for replicas. Old versions do not count, because every
 * cluster collects them up to its quota. The last measurement holds while the next one runs.
 */
export class SizeLimit {
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  #last: Measurement | null = null;
  #isMeasuring = false;

  constructor(environment: ReaderEnvironment, node: ReaderNode) {
    this.#environment = environment;
    this.#node = node;
  }

  /** Why the store is too large; null if it is not. */
  obstacle(): string | null {
    const { storeBytesMax } = replicaLimits;
    if (this.#node.machine.sizeBytes <= storeBytesMax) return null;
    this.#last ??= this.#saved();
    if (!this.#isMeasuring && this.#isOutdated(this.#last)) this.#measure();
    if (!this.#last.isTooLarge) return null;
    return `the store is larger than ${storeBytesMax} bytes without its history: delete keys`;
  }

  #saved(): Measurement {
    const row = this.#environment.disk.loadValue('liveSize');
    return row === null ? NONE : JSON.parse(textOf(row));
  }

  #isOutdated({ isTooLarge, sizeBytes, revision, atMs }: Measurement): boolean {
    const { machine } = this.#node;
    if (!isTooLarge) return Math.abs(machine.sizeBytes - sizeBytes) >= replicaLimits.remeasureBytes;
    // A deletion does not shrink the store.
    const ageMs = this.#environment.wallClockMs() - atMs;
    return machine.revision !== revision && ageMs >= replicaLimits.remeasureMs;
  }

  #measure(): void {
    const [environment, node] = [this.#environment, this.#node];
    const { sizeBytes, revision } = node.machine;
    let liveBytes = 0;
    const readFrom = (key: Uint8Array): void => {
      const { bytes, next, isLast } = node.machine.sizes.live(key);
      liveBytes += bytes;
      const isTooLarge = liveBytes > replicaLimits.storeBytesMax;
      this.#isMeasuring = !isLast && !isTooLarge;
      if (this.#isMeasuring) return environment.nextSlice(() => node.guard(() => readFrom(next)));
      this.#last = { isTooLarge, sizeBytes, revision, atMs: environment.wallClockMs() };
      environment.disk.saveValue('liveSize', utf8(JSON.stringify(this.#last)));
    };
    node.guard(() => readFrom(EMPTY_BYTES));
  }
}
