import { textOf } from '../../lib/bytes.ts';

export interface UserPassword {
  readonly user: string;
  readonly password: string;
}

const SCHEME = /^Basic /i;

/** Whether the token is of the scheme HTTP Basic, so that it must not be stored or logged. */
export function isPassword(token: string | null): boolean {
  return token !== null && SCHEME.test(token);
}

/** Reads the name and password of HTTP Basic like Go's BasicAuth. Null for any other text. */
export function userPasswordOf(token: string): UserPassword | null {
  const text = isPassword(token) ? decoded(token.replace(SCHEME, '')) : null;
  const colon = text?.indexOf(':') ?? -1;
  if (text === null || colon < 0) return null;
  return { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

function decoded(base64: string): string | null {
  try {
    return textOf(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
  } catch {
    return null;
  }
}
