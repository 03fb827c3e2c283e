import { textOrNull, toHex, utf8 } from '../../lib/bytes.ts';

/**
 * TLS ends in the Node process in front of a member. That process turns the common name of a
 * verified client certificate into a token, which it signs with a key that it shares with its own
 * members only. So the name travels wherever a token does, and no client can claim another one.
 */

/** Has the token of the connection's certificate. Any other token of the request wins. */
export const CERTIFICATE_HEADER = 'x-edgetcd-certificate';

const FORM = /^certificate-([0-9a-f]{64})\.((?:[0-9a-f]{2})+)$/;
const HMAC = { name: 'HMAC', hash: 'SHA-256' } as const;

/** @param signature the HMAC-SHA256 of the name */
export function certificateToken(name: string, signature: Uint8Array): string {
  return `certificate-${toHex(signature)}.${toHex(utf8(name))}`;
}

export function isCertificateToken(token: string): boolean {
  return FORM.test(token);
}

/** The common name in a token; null unless the key has signed it. */
export async function certifiedName(token: string, key: string | null): Promise<string | null> {
  const [signature, name] = FORM.exec(token)?.slice(1).map(bytesOfHex) ?? [];
  if (key === null || signature === undefined || name === undefined) return null;
  const secret = await crypto.subtle.importKey('raw', utf8(key), HMAC, false, ['verify']);
  return (await crypto.subtle.verify(HMAC, secret, signature, name)) ? textOrNull(name) : null;
}

/**
 * The token of the request's certificate. A browser presents its certificate for any page, like a
 * cookie, so the certificate counts only for programs and for pages of this server.
 */
export function certificateTokenOf(headers: Pick<Headers, 'get'>): string | null {
  const token = headers.get(CERTIFICATE_HEADER);
  if (token === null) return null;
  const origin = headers.get('origin');
  return origin === null || origin === `https://${headers.get('host')}` ? token : null;
}

function bytesOfHex(hex: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}
