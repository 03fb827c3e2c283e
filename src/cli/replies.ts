import { OWNER_CHALLENGE, OWNER_PATH } from '../shared/api/owner_route.ts';
import type { Fetch } from './http_fetch.ts';

/** What the responses to a command have shown about its endpoint. */
export class Replies {
  /** The scheme that a guard in front of the gateway wants. etcd 3.4 takes a token only without. */
  scheme: '' | 'Bearer ' = '';
  /** Whether a path of the owner's route was not found, so that the Worker may lack the route. */
  mayLackRoute = false;
  #hasAsked = false;
  #hasAny = false;
  #hasMark = false;

  /** Whether a server has responded, but never with the headers of etcd's gateway. */
  get areForeign(): boolean {
    return this.#hasAny && !this.#hasMark;
  }

  /** Whether the command has sent a request, and no server has responded to any. */
  get areMissing(): boolean {
    return this.#hasAsked && !this.#hasAny;
  }

  /** The same fetch, which repeats a request that a guard has refused for lack of the scheme. */
  observe(fetch: Fetch): Fetch {
    return async (url, init) => {
      const headers = (init?.headers ?? {}) as Record<string, string>;
      const { authorization: token } = headers;
      const isBare = token !== undefined && !/^bearer /i.test(token);
      const withScheme = () => ({
        ...init,
        headers: { ...headers, authorization: `Bearer ${token}` },
      });
      const isKnown = this.scheme !== '';
      this.#hasAsked = true;
      let response = await fetch(url, isBare && isKnown ? withScheme() : init);
      const isRefused = response.status === 400 || response.status === 401;
      const wantsScheme =
        isRefused && /^bearer/i.test(response.headers.get('www-authenticate') ?? '');
      if (isBare && !isKnown && wantsScheme) {
        await response.text();
        this.scheme = 'Bearer ';
        response = await fetch(url, withScheme());
      }
      this.#hasAny = true;
      this.mayLackRoute ||= response.status === 404 && `${url}`.includes(`${OWNER_PATH}/`);
      const allowed = response.headers.get('access-control-allow-headers') ?? '';
      this.#hasMark ||=
        allowed.startsWith('accept, content-type, authorization') ||
        response.headers.get('grpc-metadata-content-type') !== null ||
        response.headers.get('www-authenticate') === OWNER_CHALLENGE;
      return response;
    };
  }
}
