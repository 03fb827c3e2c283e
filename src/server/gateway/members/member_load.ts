import { Responsiveness } from '../../../shared/api/silence.ts';
import { silenceLimits } from '../../../shared/config/calls/silence.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { wallClock } from '../../../shared/lib/timers.ts';
import { OpenWork } from './open_work.ts';

/**
 * The calls of this isolate that members have not answered yet, and the members that should get no
 * calls for a moment, because they are silent, were overloaded or have failed. An object serves
 * about a thousand requests a second.
 */
export class MemberLoad {
  readonly #calls = new Map<string, number>();
  readonly #open = new OpenWork();
  readonly #sparedMs = new Map<string, number>();
  readonly #failedMs = new Map<string, number>();
  readonly #responsiveness = new Map<string, Responsiveness>();
  #turn = 0;

  responsivenessOf(member: string): Responsiveness {
    let known = this.#responsiveness.get(member);
    known ??= new Responsiveness(
      () => Date.now(),
      wallClock.setTimer,
      silenceLimits.gatewayProbeMs,
    );
    this.#responsiveness.set(member, known);
    return known;
  }

  isSilent(member: string): boolean {
    return this.#responsiveness.get(member)?.isSilent === true;
  }

  /**
   * Those that are not silent, or else the one that fell silent last. A request whose connections
   * wait at a stalled member may have taken the others for silent too.
   */
  responsive(members: readonly string[]): readonly string[] {
    const left = members.filter((member) => !this.isSilent(member));
    if (left.length > 0) return left;
    const sinceMs = (member: string) => this.responsivenessOf(member).silentSinceMs;
    const lastMs = Math.max(...members.map(sinceMs));
    return members.filter((member) => sinceMs(member) === lastMs);
  }

  /** @returns a function for the end of the call */
  started(member: string): () => void {
    this.#open.expire();
    this.#calls.set(member, this.callsTo(member) + 1);
    return this.#open.begin(() => this.#calls.set(member, this.callsTo(member) - 1));
  }

  callsTo(member: string): number {
    return this.#calls.get(member) ?? 0;
  }

  /** The member was overloaded, so it gets no calls for a moment. */
  spare(member: string): void {
    this.#sparedMs.set(member, Date.now());
  }

  /** The member did not serve. It always has few calls, and must not get most of the next ones. */
  failed(member: string): void {
    this.#failedMs.set(member, Date.now());
  }

  /** The responsive ones that need not be spared, or all of them if none is left. */
  free(all: readonly string[]): readonly string[] {
    const members = this.responsive(all);
    if (this.#sparedMs.size === 0) return members;
    const nowMs = Date.now();
    for (const [member, sinceMs] of this.#sparedMs) {
      if (nowMs >= sinceMs + limits.overloadMs) this.#sparedMs.delete(member);
    }
    const free = members.filter((member) => !this.#sparedMs.has(member));
    return free.length > 0 ? free : members;
  }

  /** The member with the fewest calls. Equal ones take turns. */
  least(members: readonly string[]): string {
    const start = this.#turn++ % members.length;
    const inTurn = [...members.slice(start), ...members.slice(0, start)];
    const latestMs = Date.now() - limits.overloadMs;
    const working = inTurn.filter((member) => (this.#failedMs.get(member) ?? 0) <= latestMs);
    const from = working.length > 0 ? working : inTurn;
    const [least] = from.sort((a, b) => this.callsTo(a) - this.callsTo(b));
    return must(least, 'a cluster has a member');
  }
}
