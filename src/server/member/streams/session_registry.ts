import { Line, type Patience, type Waiter } from '../../../shared/api/waiting/line.ts';
import { unreadLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberEnvironment } from '../environment.ts';

/** The part of a session that the registry needs. */
export interface Bufferer {
  /** Bytes that were sent and that the client has not acknowledged. */
  readonly unreadBytes: number;
  /** Since when the client has had bytes to acknowledge, and has not done so. */
  readonly unreadSinceMs: number;
  cutOff(): void;
}

type Environment = Pick<MemberEnvironment, 'nowMs' | 'setTimer'> & {
  readonly config: { readonly isSelfHosted: boolean };
};

/** The reads of one session that wait for room, and the room of those that are reading again. */
interface Queue {
  readonly line: Line<Waiter & { readonly bytes: number; admit(): void }>;
  reservedBytes: number;
}

/**
 * Limits the sessions of a member, and their unread responses. A session may carry the calls of
 * many clients, so large responses wait for room instead of ending it. Sessions take turns.
 */
export class SessionRegistry {
  readonly #environment: Environment;
  readonly #bytesMax: number;
  readonly #open = new Set<Bufferer>();
  readonly #queues = new Map<Bufferer, Queue>();
  #unreadBytes = 0;
  #reservedBytes = 0;
  #place = 0;
  #isReviewDue = false;

  constructor(environment: Environment) {
    this.#environment = environment;
    const { bytesMax, selfHostedBytesMax } = unreadLimits;
    this.#bytesMax = environment.config.isSelfHosted ? selfHostedBytesMax : bytesMax;
  }

  get count(): number {
    return this.#open.size;
  }

  /** @returns false when the member has too many sessions */
  add(session: Bufferer): boolean {
    if (this.#open.size >= limits.sessionsMax) return false;
    this.#open.add(session);
    this.#unreadBytes += session.unreadBytes;
    return true;
  }

  /**
   * How long the watches of a new session wait after they have lost it. A deploy ends all sessions
   * at once, and each gets its own place in the time that their return takes.
   */
  nextReconnectMs(): number {
    this.#place = this.#place < this.count ? this.#place + 1 : 1;
    return Math.ceil(Math.max(0, this.#place - limits.promptSessionsMax) * limits.sessionReturnMs);
  }

  delete(session: Bufferer): void {
    if (this.#open.delete(session)) this.#unreadBytes -= session.unreadBytes;
  }

  /**
   * Adds to the unread bytes of a session. If streams and small responses exceed the limit, it
   * disconnects the session that lags most.
   */
  unread(bytes: number): void {
    this.#unreadBytes += bytes;
    if (bytes < 0 && this.#queues.size > 0) this.#admit();
    if (bytes > 0 && this.#unreadBytes > this.#bytesMax) this.#furthest(0)?.cutOff();
  }

  /** Whether a response may leave now. That of a write cannot wait, so it may use all the room. */
  hasRoom(session: Bufferer, bytes: number, canWait: boolean): boolean {
    if (bytes < unreadLimits.smallBytes) return true;
    return canWait ? this.#fits(session, bytes) : this.#makeRoom(bytes);
  }

  /**
   * Waits until a response of this size may leave.
   * @returns a function that gives the room back @throws EtcdError if the call ends first
   */
  reserve(session: Bufferer, bytes: number, caller: Patience): Promise<() => void> {
    const queue = this.#queues.get(session) ?? {
      // Nothing is refused: the session's limit on operations bounds the line.
      line: new Line({ countMax: Infinity, refusal: 'tooManyLargeReplies', order: 'together' }),
      reservedBytes: 0,
    };
    this.#queues.set(session, queue);
    this.#reviewLater();
    const count = (change: number): void => {
      queue.reservedBytes += change;
      this.#reservedBytes += change;
    };
    // The response leaves at the end of the event, and counts as unread from then on.
    const release = (): void =>
      void this.#environment.setTimer(() => {
        count(-bytes);
        this.#admit();
      }, 0);
    return new Promise((resolve, reject) => {
      const admit = (): void => {
        count(bytes);
        resolve(release);
      };
      const isUrgent = bytes < limits.largeReplyBytes;
      const arrivedMs = this.#environment.nowMs();
      queue.line.add({ caller, arrivedMs, bytes, isUrgent, admit, reject });
    });
  }

  #fits(session: Bufferer, bytes: number): boolean {
    const ownBytes = session.unreadBytes + (this.#queues.get(session)?.reservedBytes ?? 0);
    const { sessionBytesMax, spareBytes } = unreadLimits;
    return ownBytes < sessionBytesMax && this.#makeRoom(bytes + spareBytes);
  }

  /** Disconnects clients that have stopped reading, until so many bytes are free. */
  #makeRoom(bytes: number): boolean {
    while (this.#unreadBytes + this.#reservedBytes + bytes > this.#bytesMax) {
      const stalled = this.#furthest(unreadLimits.stallMs);
      if (stalled === undefined) return false;
      stalled.cutOff();
    }
    return true;
  }

  /** The session with the most unread bytes, among those that have read none for so long. */
  #furthest(stallMs: number): Bufferer | undefined {
    const sinceMs = this.#environment.nowMs() - stallMs;
    let furthest: Bufferer | undefined;
    for (const each of this.#open) {
      const isFurther = each.unreadBytes > (furthest?.unreadBytes ?? 0);
      if (isFurther && each.unreadSinceMs <= sinceMs) furthest = each;
    }
    return furthest;
  }

  #admit(): void {
    // A session that is served goes to the end, where this loop finds it again.
    for (const [session, queue] of this.#queues) {
      const next = queue.line.first;
      if (next === undefined || !this.#open.has(session)) continue;
      if (!this.#fits(session, next.bytes)) continue;
      queue.line.take()?.admit();
      this.#queues.delete(session);
      this.#queues.set(session, queue);
    }
  }

  #reviewLater(): void {
    if (this.#isReviewDue) return;
    this.#isReviewDue = true;
    this.#environment.setTimer(() => {
      this.#isReviewDue = false;
      const nowMs = this.#environment.nowMs();
      for (const [session, { line, reservedBytes }] of this.#queues) {
        const hasStopped = nowMs - session.unreadSinceMs >= limits.streamStallMs;
        if (hasStopped && session.unreadBytes >= unreadLimits.sessionBytesMax) session.cutOff();
        line.review(nowMs);
        if (line.length === 0 && reservedBytes === 0) this.#queues.delete(session);
      }
      this.#admit();
      if (this.#queues.size > 0) this.#reviewLater();
    }, limits.lineReviewMs);
  }
}
