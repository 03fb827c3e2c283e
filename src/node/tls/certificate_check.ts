import type { X509Certificate } from 'node:crypto';
import { lookup, reverse } from 'node:dns/promises';
import { isIP } from 'node:net';
import type { TlsSettings } from './tls_settings.ts';

/** What etcd requires of a certificate beyond a valid chain. */

/** Empty if there is none. Of several, Go takes the last. */
export function commonName(certificate: X509Certificate): string {
  return [certificate.toLegacyObject().subject?.CN ?? []].flat().at(-1) ?? '';
}

/** As in Go, only the alternative names count. */
export function namesHost(certificate: X509Certificate, host: string): boolean {
  const match = isIP(host)
    ? certificate.checkIP(host)
    : certificate.checkHost(host, { subject: 'never', partialWildcards: false });
  return match !== undefined;
}

/** Why the settings exclude the certificate; null if they do not. */
export function exclusionOf(
  certificate: X509Certificate,
  { allowedNames, allowedHosts }: TlsSettings,
  revoked: ReadonlySet<bigint>,
): string | null {
  const { serialNumber } = certificate;
  if (revoked.size > 0 && revoked.has(BigInt(`0x${serialNumber.replace('-', '')}`))) {
    return `the certificate with the serial number ${serialNumber} is revoked`;
  }
  if (allowedNames.length > 0 && !allowedNames.includes(commonName(certificate))) {
    const name = JSON.stringify(commonName(certificate));
    return `the common name ${name} is none of the allowed ${allowedNames.join(', ')}`;
  }
  if (allowedHosts.length > 0 && !allowedHosts.some((host) => namesHost(certificate, host))) {
    return `the certificate names none of the allowed hosts ${allowedHosts.join(', ')}`;
  }
  return null;
}

/**
 * Whether a peer may connect from the address: its certificate has that address, a host name with
 * that address, or no hosts at all.
 */
export async function namesAddress(certificate: X509Certificate, remote: string): Promise<boolean> {
  // A listener on all addresses reports those of IPv4 in the form of IPv6.
  const address = remote.replace(/^::ffff:(?=\d+\.)|%.*$/g, '');
  const names = (certificate.subjectAltName ?? '').split(', ');
  if (!names.some((name) => /^(DNS|IP Address):/.test(name))) return true;
  if (namesHost(certificate, address)) return true;
  const hosts = names.filter((name) => name.startsWith('DNS:')).map((name) => name.slice(4));
  for (const host of hosts.filter((each) => !each.startsWith('*.'))) {
    const found = await lookup(host, { all: true }).catch(() => []);
    if (found.some((each) => each.address === address)) return true;
  }
  if (!hosts.some((host) => host.startsWith('*.'))) return false;
  const own = await reverse(address).catch(() => []);
  return hosts.some(
    (host) => host.startsWith('*.') && own.some((at) => at.endsWith(host.slice(1))),
  );
}
