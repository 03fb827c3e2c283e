import { connectionLost, EtcdError, isAuthOff, withLoginAdvice } from '../error.ts';
import { type Limits, nowMs, within } from '../limits.ts';
import type { AuthOptions } from '../options.ts';
import { Shared } from '../shared.ts';
import type { SharedLogin } from './shared_login.ts';

/** How long the caller's function may take: a watch has no deadline of its own. */
const RENEWAL_MS_MAX = 10_000;

/** Requests a token from the cluster, until the signal fires. */
export type LogIn = (
  user: { readonly name: string; readonly password: string },
  signal: AbortSignal,
) => Promise<{ readonly token: string | null }>;

/**
 * The token of a client: given by the caller, or requested at the first use and after each
 * rejection, for the password or from the caller's function.
 */
export class Tokens {
  /** Named clusters of the deployment accept its tokens, and no others. */
  openClusters = false;
  readonly #auth: AuthOptions | null;
  /** undefined: the client must request a token. null: the client is anonymous. */
  #token: string | null | undefined;
  readonly #asking = new Shared<string | null>();
  readonly #shared: SharedLogin | null;

  /** @param shared of a client with a password */
  constructor(auth: AuthOptions | null, shared: SharedLogin | null = null) {
    this.#shared = shared;
    this.#auth = auth;
    const token = auth === null ? null : auth.token;
    this.#token = typeof token === 'function' ? undefined : token;
  }

  /** undefined: the client must request a token first, see {@link ask}. */
  get current(): string | null | undefined {
    return this.#token;
  }

  /**
   * Requests a token. Concurrent callers share the request, each within its own limits. @throws
   * EtcdError
   */
  ask(logIn: LogIn, limits: Limits): Promise<string | null> {
    return this.#asking.join((signal) => this.#ask(logIn, signal), limits);
  }

  /** Whether the tokens come from the caller's function. */
  get areOfFunction(): boolean {
    return typeof this.#auth?.token === 'function';
  }

  /** Discards an invalid token. @returns whether the client can request another one */
  forget(token: string | null): boolean {
    if (!this.areOfFunction && this.#auth?.username === undefined) return false;
    this.#shared?.forget(token);
    if (this.#token === token) this.#token = undefined;
    return true;
  }

  /** Adds the remedy to the refusal of a client that has no credentials. */
  explained(error: EtcdError): EtcdError {
    return this.#auth === null ? withLoginAdvice(error) : error;
  }

  /** Whether both tokens are known to be of one user, with one role and subject. */
  isSameUser(a: string | null, b: string | null): boolean {
    return !this.areOfFunction || userOf(a) === userOf(b);
  }

  async #ask(logIn: LogIn, signal: AbortSignal): Promise<string | null> {
    const { username: name = '', password = '', token } = this.#auth ?? {};
    const own = async (): Promise<string | null> => {
      try {
        return (await logIn({ name, password }, signal)).token;
      } catch (error) {
        if (error instanceof EtcdError && isAuthOff(error)) return null;
        throw error;
      }
    };
    if (typeof token === 'function') this.#token = await renewed(token, signal);
    else this.#token = await (this.#shared?.token(own, signal) ?? own());
    return this.#token;
  }
}

export const isJwt = (token: string | null): boolean => userOf(token) !== token;

/** The claims of a JWT that name its user. Any other token stands only for itself. */
export function userOf(token: string | null): string | null {
  try {
    const payload = `${token?.split('.')[1]}`.replace(/-/g, '+').replace(/_/g, '/');
    const { username, role, sub } = JSON.parse(atob(payload));
    return (username ?? role) ? JSON.stringify([username, role, sub]) : token;
  } catch {
    return token;
  }
}

/** A failure counts as a lost connection, so that watches and leases outlast it. */
async function renewed(renew: () => unknown, signal: AbortSignal): Promise<string> {
  let token: unknown;
  try {
    const limits = { signal, deadlineMs: nowMs() + RENEWAL_MS_MAX };
    token = await within(Promise.resolve(renew()), limits);
  } catch (error) {
    throw connectionLost(false, error);
  }
  if (typeof token === 'string') return token;
  throw new TypeError('the function auth.token must return the token as text');
}
