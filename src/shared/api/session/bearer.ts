/**
 * A page cannot set headers for a WebSocket, so it sends its token as the second of the protocols
 * `Bearer, <token>`. The name of a protocol cannot have every character, such as those of base64.
 */

const SENDABLE = /^[\w!#$%&'*+.^`|~-]+$/;

/** Precedes a token in percent-encoding. */
const ENCODED = 'encoded~';

export function protocolsOf(token: string): string[] {
  if (SENDABLE.test(token) && !token.startsWith(ENCODED)) return ['Bearer', token];
  const encoded = encodeURIComponent(token).replaceAll('(', '%28').replaceAll(')', '%29');
  return ['Bearer', ENCODED + encoded];
}

/** @param protocols the header Sec-WebSocket-Protocol */
export function tokenOfProtocols(protocols: string): string | undefined {
  const offered = /^\s*Bearer\s*,\s*([^\s,]+)/i.exec(protocols)?.[1];
  if (!offered?.startsWith(ENCODED)) return offered;
  try {
    return decodeURIComponent(offered.slice(ENCODED.length));
  } catch {
    // It is then an invalid token like any other.
    return offered;
  }
}
