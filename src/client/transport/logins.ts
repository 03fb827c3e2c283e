import { hasClass } from '../../shared/api/errors/classify.ts';
import type { Clock } from '../clock.ts';
import { EtcdError, isTokenInvalid } from '../error.ts';
import type { Limits } from '../limits.ts';
import type { Try } from './endpoints.ts';
import { isJwt, type LogIn, type Tokens } from './tokens.ts';

const LOGIN_PATH = '/v3/auth/authenticate';

/** How many new tokens may fail in a row before a watch gives up, if none may ever work. */
const REJECTIONS_MAX = 4;

/**
 * A watch waits at most so long for the rejection of a token. One that has lasted longer was valid,
 * although its stream may have had no message to prove that, as at an election without a leader.
 */
const REJECTION_MS_MAX = 10_000;

/** Repeats a call that needs no token. */
type Send = <T>(once: Try<T>, limits: Limits) => Promise<T>;

/** Of a named cluster: its path, and the logins at its deployment. */
interface Named {
  readonly path: string;
  readonly deployment: () => Logins;
}

/** Where a client logs in, and whether a new token may help after a rejection. */
export class Logins {
  readonly #tokens: Tokens;
  readonly #send: Send;
  readonly #clock: Clock;
  readonly #named: Named | undefined;
  #rejections = 0;
  #receivedMs = -Infinity;

  constructor(tokens: Tokens, send: Send, clock: Clock, named?: Named) {
    this.#tokens = tokens;
    this.#send = send;
    this.#clock = clock;
    this.#named = named;
  }

  /** The current token, or else a new one. @throws EtcdError */
  async token(limits: Limits): Promise<string | null> {
    const { current } = this.#tokens;
    if (current !== undefined) return current;
    const token = await this.#tokens.ask(this.#logIn, limits);
    this.#receivedMs = this.#clock.nowMs();
    return token;
  }

  /** A server has accepted a token. */
  accepted(): void {
    this.#rejections = 0;
  }

  /**
   * Discards a token that a server has rejected.
   * @param isNew the call has requested this token after an earlier rejection
   * @returns whether another token may help
   */
  rejected(token: string | null, error: EtcdError, isNew: boolean): boolean {
    const deployment = this.#named?.deployment();
    const isCurrent = this.#tokens.current === token;
    if (deployment) deployment.#tokens.forget(token);
    if (!this.#tokens.forget(token)) return false;
    const wasValid = this.#clock.nowMs() > this.#receivedMs + REJECTION_MS_MAX;
    if (isCurrent) this.#rejections = wasValid ? 1 : this.#rejections + 1;
    const keepsFailing = this.#rejections > REJECTIONS_MAX;
    // No server can tell what the function will return next.
    if (this.#tokens.areOfFunction) return !keepsFailing;
    const isOfDeployment = !!deployment && deployment.#tokens.openClusters;
    // A gateway of an earlier release does not say that the permission is missing. But each change
    // of users or roles makes a JWT stale, so its rejection proves nothing.
    if (isOfDeployment && keepsFailing && !isJwt(token)) return false;
    // A deployment without authentication issues no token, and so admits no user to its clusters.
    const hasNoUsers = token === null && isOfDeployment;
    // A gateway remembers its verdict on a token, so only that on a new one is certainly current.
    return !(isNew && (hasNoUsers || hasClass(error.message, 'denied')));
  }

  readonly #logIn: LogIn = async (user, signal) => {
    const limits = { signal, deadlineMs: Infinity };
    if (this.#named === undefined) {
      const once: Try<{ token: string }> = ({ channel }, context) =>
        channel.unary(LOGIN_PATH, channel.encode(LOGIN_PATH, user), context);
      return this.#send(once, limits);
    }
    const deployment = this.#named.deployment();
    const url = this.#named.path + LOGIN_PATH;
    try {
      if (!deployment.#tokens.openClusters) {
        const once: Try<unknown> = async ({ channel }, context) =>
          channel.json?.('POST', url, user, context);
        return (await deployment.#send(once, limits)) as { token: string };
      }
    } catch (error) {
      if (!(error instanceof EtcdError && isTokenInvalid(error))) throw error;
      // Only users of the deployment may use its clusters, and even log in there.
      deployment.#tokens.openClusters = true;
    }
    return { token: await deployment.token(limits) };
  };
}
