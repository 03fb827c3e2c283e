import { ANONYMOUS } from '../../../shared/api/call.ts';
import { Line, type Waiter } from '../../../shared/api/waiting/line.ts';
import { restartLimits } from '../../../shared/config/restart.ts';

/** How long requests wait for a member to join, and then for the member to catch up. */
export function holdMs(config: { readonly electionTimeoutMs: number }): number {
  return restartLimits.leaderWaitElections * config.electionTimeoutMs;
}

/** The requests that wait for a member which cannot serve yet. */
export class HeldRequests {
  #isReleased = false;
  readonly #line = new Line<Waiter & { done(): void }>({
    countMax: restartLimits.heldRequestsMax,
    bytesMax: restartLimits.heldCharsMax,
    refusal: 'memberOverloaded',
    order: 'together',
  });

  /**
   * Calls back at the release, or at once if too many requests wait.
   * @param bytes the size of the request
   */
  hold(done: () => void, arrivedMs: number, bytes: number, isUrgent: boolean): void {
    if (this.#isReleased) done();
    else this.#line.add({ caller: ANONYMOUS, arrivedMs, bytes, isUrgent, done, reject: done });
  }

  /** The member is ready, or has taken too long. Later requests do not wait. */
  release(): void {
    this.#isReleased = true;
    for (const { done } of this.#line.takeAll()) done();
  }
}
