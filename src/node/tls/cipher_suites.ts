import { getCiphers } from 'node:tls';
import { Wanted } from '../../shared/lib/command.ts';

/** The names of Go and IANA for TLS 1.2: key exchange, cipher and hash. */
const SUITE = /^TLS_(?:RSA|(ECDHE_RSA|ECDHE_ECDSA))_WITH_(\w+)$/;

/** Go knows these. OpenSSL has dropped them as broken, so clients get one of the others. */
const DROPPED = /_WITH_(RC4_128|3DES_EDE_CBC)_SHA$/;

/**
 * Reads `--cipher-suites`. As in Go, the suites of TLS 1.3 are accepted and cannot be restricted.
 * @returns OpenSSL's list; null if the text has only suites of TLS 1.3
 * @throws Wanted
 */
export function readCipherSuites(text: string): string | null {
  const known = getCiphers();
  const names = text
    .split(',')
    .map((suite) => suite.trim())
    .filter((suite) => !known.includes(suite.toLowerCase()) || !suite.startsWith('TLS_'));
  if (names.length === 0) return null;
  const usable = names.filter((suite) => !DROPPED.test(suite));
  const unknown = usable.find((suite) => !known.includes(opensslName(suite).toLowerCase()));
  if (unknown === undefined && usable.length > 0) return usable.map(opensslName).join(':');
  const example = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256';
  throw new Wanted(`suites like ${example} (unexpected TLS cipher suite "${unknown ?? names[0]}")`);
}

/** Empty for a name of another form. */
function opensslName(suite: string): string {
  const [, exchange, cipher] = SUITE.exec(suite) ?? [];
  if (cipher === undefined) return '';
  const short = cipher
    .replace(/^AES_(\d+)(_CBC)?/, 'AES$1')
    .replace(/^(CHACHA20_POLY1305)_SHA256$/, '$1');
  return (exchange === undefined ? short : `${exchange}_${short}`).replaceAll('_', '-');
}
