import { BINDING_TARGET, type TargetedBinding } from '../../shared/api/auth/binding_target.ts';
import { nowMs, sleep } from '../limits.ts';
import type { EtcdOptions } from '../options.ts';

/** How often a client checks the login of another one. A password's hash takes tens of ms. */
const POLL_MS = 10;
/** A client that logs in renews its claim at this interval. Its timer ends with its request. */
const RENEW_MS = 50;
const CLAIM_MS = 300;
/** The logins that an isolate keeps for one binding, or for all URLs. */
const LOGINS_MAX = 1_000;

/**
 * The token of all clients in an isolate that have the same cluster, user and password. A login is
 * only plain data: in a Worker, the promise of a request that has ended never settles.
 */
export class SharedLogin {
  /** By the binding or the function that carries the requests. */
  static readonly #known = new WeakMap<object, Map<string, SharedLogin>>();
  /** undefined: a client must log in. null: authentication is off. */
  #token: string | null | undefined;
  #claimedUntilMs = 0;
  #failures = 0;

  /** @param cluster the name of a named cluster */
  static of({ binding, fetch, webSocket, endpoints, auth }: EtcdOptions, cluster?: string) {
    const target = (binding as TargetedBinding | undefined)?.[BINDING_TARGET];
    const carrier = target?.env ?? binding ?? fetch ?? webSocket ?? globalThis.fetch;
    const place = [endpoints, target?.cluster, cluster];
    const key = JSON.stringify([place, auth?.username, auth?.password]);
    const logins = SharedLogin.#known.get(carrier) ?? new Map<string, SharedLogin>();
    const login = logins.get(key) ?? new SharedLogin();
    logins.delete(key);
    SharedLogin.#known.set(carrier, logins.set(key, login));
    const [oldest = ''] = logins.keys();
    if (logins.size > LOGINS_MAX) logins.delete(oldest);
    return login;
  }

  /** The known token, or the one that another client is requesting, or else a new one. */
  async token(logIn: () => Promise<string | null>, signal: AbortSignal): Promise<string | null> {
    // After a refusal each client gets its own, without waiting for those of all others.
    const failures = this.#failures;
    // After a pause of the isolate a renewal may be due, so a claim must stay late for a poll.
    for (let seenLateMs = 0; this.#token === undefined; ) {
      const untilMs = this.#claimedUntilMs;
      if (untilMs === 0 || untilMs === seenLateMs || this.#failures !== failures) {
        await this.#request(logIn, signal);
      } else {
        if (nowMs() >= untilMs) seenLateMs = untilMs;
        await sleep(POLL_MS, signal);
      }
    }
    return this.#token;
  }

  /** The cluster has rejected the token, as it does after a change of the password. */
  forget(token: string | null): void {
    if (this.#token === token) this.#token = undefined;
  }

  async #request(logIn: () => Promise<string | null>, signal: AbortSignal): Promise<void> {
    const claim = (): void => {
      this.#claimedUntilMs = nowMs() + CLAIM_MS;
    };
    claim();
    const timer = setInterval(claim, RENEW_MS);
    try {
      this.#token = (await logIn()) ?? null;
    } catch (error) {
      if (!signal.aborted) this.#failures++;
      throw error;
    } finally {
      clearInterval(timer);
      this.#claimedUntilMs = 0;
    }
  }
}
