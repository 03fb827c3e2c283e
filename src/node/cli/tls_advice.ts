import { systemCode } from '../common/start_error.ts';
import type { Profile } from './profiles.ts';

/** The codes of OpenSSL for a certificate whose authority the client does not know. */
const UNKNOWN_AUTHORITY = /SELF_SIGNED_CERT|^UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT)/;

/** The alerts by which a server rejects the certificate of a client, or its absence. */
const REJECTED = /alert (certificate \w+|bad certificate|unknown ca|handshake failure)/;

/**
 * The cause of a failed handshake, and the flag that mends it; null for any other error. No request
 * reaches a server before the handshake is complete.
 */
export function tlsAdvice(error: Error, { cacert, cert }: Profile): string | null {
  const code = systemCode(error) ?? '';
  if (UNKNOWN_AUTHORITY.test(code)) {
    return cacert === undefined
      ? 'has a certificate by an unknown authority: name that authority by --cacert'
      : `has a certificate by another authority than the one in --cacert ${cacert}`;
  }
  if (code === 'CERT_HAS_EXPIRED') return 'has a certificate that has expired';
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const { reason } = error as { reason?: string };
    return `has a certificate for other hosts (${reason}): use one of them in --endpoints`;
  }
  const [, alert] = REJECTED.exec(error.message) ?? [];
  if (alert !== undefined) {
    return cert === undefined
      ? `requires a client certificate (${alert}): name it by --cert and --key`
      : `rejects the certificate in --cert ${cert} (${alert})`;
  }
  const isPlain = /wrong version number|packet length too long/.test(error.message);
  return isPlain ? 'does not speak TLS: begin its URL in --endpoints with http://' : null;
}
