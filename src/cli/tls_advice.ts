import { systemCode } from '../node/common/start_error.ts';
import { CertificateError, UNKNOWN_AUTHORITY } from '../node/tls/certificate_check.ts';
import type { Profile } from './logins/login.ts';

/** The alerts by which a server rejects the certificate of a client, or its absence. */
const REJECTED = /alert (certificate \w+|bad certificate|unknown ca|handshake failure)/;

/**
 * The cause of a failed handshake, and the flag that mends it; null for any other error. No request
 * reaches a server before the handshake is complete.
 */
export function tlsAdvice(error: Error, { cacert, cert }: Profile): string | null {
  if (error instanceof CertificateError) {
    const refusal = `is refused: ${error.message}`;
    if (!UNKNOWN_AUTHORITY.test(error.code ?? '')) return refusal;
    return cacert === undefined
      ? `${refusal}: name that authority by --cacert`
      : `${refusal}: it is another authority than the one in --cacert ${cacert}`;
  }
  // With NODE_USE_ENV_PROXY, Node checks the certificate, and --cacert would bypass the proxy.
  if (UNKNOWN_AUTHORITY.test(systemCode(error) ?? '')) {
    const cause = 'its certificate is signed by an unknown authority';
    return `is refused: ${cause}: behind a proxy, name that authority in NODE_EXTRA_CA_CERTS`;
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
