import { BINDING_TARGET, type TargetedBinding } from '../../shared/api/auth/binding_target.ts';
import type { EtcdOptions } from '../options.ts';
import { Shared } from '../shared.ts';

/** The logins that an isolate keeps for one binding, or for all URLs. */
const LOGINS_MAX = 1_000;

/** The token of all clients in an isolate that have the same cluster, user and password. */
export class SharedLogin {
  /** By the binding or the function that carries the requests. */
  static readonly #known = new WeakMap<object, Map<string, SharedLogin>>();
  /** undefined: a client must log in. null: authentication is off. */
  #token: string | null | undefined;
  readonly #asking = new Shared<boolean>();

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
    const request = async (): Promise<void> => {
      this.#token = (await logIn()) ?? null;
    };
    while (this.#token === undefined) {
      let own: Promise<void> | undefined;
      const isRefused = await this.#asking.join(
        () => {
          own = request();
          return own.then(
            () => false,
            () => !signal.aborted,
          );
        },
        { signal, deadlineMs: Infinity },
      );
      // After a refusal each client gets its own, without waiting for those of all others.
      if (isRefused) await (own ?? request());
    }
    return this.#token;
  }

  /** The cluster has rejected the token, as it does after a change of the password. */
  forget(token: string | null): void {
    if (this.#token === token) this.#token = undefined;
  }
}
