import { Line, type Patience, type Waiter } from '../../../shared/api/waiting/line.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberEnvironment } from '../environment.ts';

type Environment = Pick<MemberEnvironment, 'nowMs' | 'nextSlice'>;

/**
 * Runs one password hash in each slice. The runtime hashes on the member's own thread, so without
 * the pauses a crowd of logins would hold up heartbeats and keepalives.
 */
export class HashQueue {
  readonly #environment: Environment;
  readonly #backlog = new Line<Waiter & { begin(): void }>({
    countMax: limits.passwordHashesWaitingMax,
    refusal: 'tooManyLogins',
    order: 'timeLeft',
  });
  #isBusy = false;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** @throws EtcdError if the backlog drops the hash */
  async run<T>(hash: () => Promise<T>, caller: Patience): Promise<T> {
    await new Promise<void>((begin, reject) => {
      this.#backlog.add({ caller, arrivedMs: this.#environment.nowMs(), begin, reject });
      if (!this.#isBusy) this.#beginNext();
    });
    try {
      return await hash();
    } finally {
      this.#environment.nextSlice(() => this.#beginNext());
    }
  }

  #beginNext(): void {
    this.#backlog.review(this.#environment.nowMs());
    const next = this.#backlog.take();
    this.#isBusy = next !== undefined;
    next?.begin();
  }
}
