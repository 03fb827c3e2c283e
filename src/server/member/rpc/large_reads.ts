import type { Message } from '@bufbuild/protobuf';
import { approximateBytes } from '../../../shared/api/response_pieces.ts';
import { ByteBudget } from '../../../shared/api/waiting/byte_budget.ts';
import type { Patience } from '../../../shared/api/waiting/line.ts';
import { limits } from '../../../shared/config.ts';
import { whenDone } from '../../../shared/lib/sliced.ts';
import type { MemberEnvironment } from '../environment.ts';

/**
 * Reads whose responses do not fit in memory together run one after another. The size is known only
 * afterwards, so a read that must wait drops its response and reads the state again.
 */
export class LargeReads {
  readonly #environment: Pick<MemberEnvironment, 'setTimer'>;
  readonly #budget: ByteBudget;

  constructor(environment: Pick<MemberEnvironment, 'config' | 'nowMs' | 'setTimer'>) {
    this.#environment = environment;
    const { repliesBytesMax } = environment.config.memory;
    const rules = { countMax: limits.largeReadsWaitingMax, refusal: 'tooManyLargeReads' } as const;
    this.#budget = new ByteBudget(repliesBytesMax, rules, environment);
  }

  /** @param read reads the state. @throws EtcdError if the wait ends early */
  run<T extends Message>(read: () => T | Promise<T>, caller: Patience): T | Promise<T> {
    return whenDone(read(), (response) => {
      const bytes = approximateBytes(response);
      if (bytes < limits.largeReplyBytes) return response;
      if (!this.#budget.tryReserve(bytes)) return this.#runLater(read, bytes, caller);
      this.#releaseLater(bytes);
      return response;
    });
  }

  async #runLater<T>(read: () => T | Promise<T>, bytes: number, caller: Patience): Promise<T> {
    await this.#budget.reserve(bytes, caller);
    this.#releaseLater(bytes);
    return read();
  }

  /** The response is encoded and leaves the member at the end of the event. */
  #releaseLater(bytes: number): void {
    this.#environment.setTimer(() => this.#budget.release(bytes), 0);
  }
}
