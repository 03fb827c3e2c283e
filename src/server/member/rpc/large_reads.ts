import type { Message } from '@bufbuild/protobuf';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { approximateBytes } from '../../../shared/api/response_pieces.ts';
import { limits } from '../../../shared/config.ts';
import { ByteBudget } from '../../../shared/lib/byte_budget.ts';
import { whenDone } from '../../../shared/lib/sliced.ts';
import type { MemberEnvironment } from '../environment.ts';

/**
 * Reads whose responses do not fit in memory together run one after another. The size is known only
 * afterwards, so a read that must wait drops its response and reads the state again.
 */
export class LargeReads {
  readonly #environment: Pick<MemberEnvironment, 'setTimer'>;
  readonly #budget: ByteBudget;

  constructor(environment: Pick<MemberEnvironment, 'config' | 'setTimer'>) {
    this.#environment = environment;
    const { repliesBytesMax } = environment.config.memory;
    this.#budget = new ByteBudget(repliesBytesMax, limits.largeReadsWaitingMax);
  }

  /** @param read reads the state. @throws EtcdError if too many reads wait */
  run<T extends Message>(read: () => T | Promise<T>): T | Promise<T> {
    return whenDone(read(), (response) => this.#admit(response, read));
  }

  #admit<T extends Message>(response: T, read: () => T | Promise<T>): T | Promise<T> {
    const bytes = approximateBytes(response);
    if (bytes < limits.largeReplyBytes) return response;
    if (!this.#budget.tryReserve(bytes)) return this.#runLater(read, bytes);
    this.#releaseLater(bytes);
    return response;
  }

  async #runLater<T>(read: () => T | Promise<T>, bytes: number): Promise<T> {
    const room = this.#budget.reserve(bytes);
    if (room === null) throw EtcdError.of('tooManyLargeReads');
    await room;
    this.#releaseLater(bytes);
    return read();
  }

  /** The response is encoded and leaves the member at the end of the event. */
  #releaseLater(bytes: number): void {
    this.#environment.setTimer(() => this.#budget.release(bytes), 0);
  }
}
