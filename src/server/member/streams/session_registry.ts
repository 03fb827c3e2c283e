import { limits } from '../../../shared/config.ts';

/** The part of a session that the registry needs. */
export interface Bufferer {
  /** Bytes that were sent and that the client has not acknowledged. */
  readonly unreadBytes: number;
  cutOff(): void;
}

/** Limits the sessions of a member, and their unread responses. */
export class SessionRegistry {
  readonly #open = new Set<Bufferer>();
  #unreadBytes = 0;
  #place = 0;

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

  /** Adds to the unread bytes of a session. Disconnects the session that lags most if it must. */
  unread(session: Bufferer, bytes: number): void {
    this.#unreadBytes += bytes;
    if (bytes <= 0) return;
    if (session.unreadBytes > limits.sessionUnreadBytesMax) return session.cutOff();
    if (this.#unreadBytes <= limits.sessionsUnreadBytesMax) return;
    let furthest = session;
    for (const each of this.#open) if (each.unreadBytes > furthest.unreadBytes) furthest = each;
    furthest.cutOff();
  }
}
