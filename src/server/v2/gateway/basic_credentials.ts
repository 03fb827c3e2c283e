import { certificateTokenOf } from '../../../shared/api/auth/certificate_token.ts';
import type { BasicCredentials } from '../../../shared/api/v2/v2_call.ts';
import { textOf } from '../../../shared/lib/bytes.ts';

/** Reads the name and password of HTTP Basic like Go's BasicAuth. */
export function basicCredentials(headers: Headers): BasicCredentials {
  const header = headers.get('authorization');
  if (header === null || header === '') {
    const certificateToken = certificateTokenOf(headers);
    return certificateToken === null ? null : { certificateToken };
  }
  const [, encoded] = /^Basic (.*)$/i.exec(header) ?? [];
  const text = encoded === undefined ? null : decoded(encoded);
  const colon = text?.indexOf(':') ?? -1;
  if (text === null || colon < 0) return 'malformed';
  return { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

function decoded(base64: string): string | null {
  try {
    return textOf(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
  } catch {
    return null;
  }
}
