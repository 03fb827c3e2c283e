import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { tlsLimits } from '../../shared/config/node/tls.ts';
import { anchorFault, chainFault, issuersOf, isUnfitAnchor, type Role } from './chain.ts';
import { namesHost } from './host_names.ts';
import type { RevocationList } from './revocation_list.ts';
import type { TlsSettings } from './tls_settings.ts';

/** The one check of the other side's certificate: in members, in proxies and in commands. */

/** A refusal, which names the certificate, the reason and the remedy. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError';
  /** OpenSSL's or Node's code, if the fault has one. */
  readonly code: string | undefined;

  /** @param problem completes "the certificate …" */
  constructor(certificate: X509Certificate, problem: string, code?: string) {
    super(`the certificate ${quoted(certificate.subject)} ${problem}${code ? ` (${code})` : ''}`);
    this.code = code;
  }
}

export interface Trust {
  readonly settings: TlsSettings;
  readonly authorities: readonly X509Certificate[];
  readonly revoked: RevocationList | null;
}

/** The codes for a certificate whose authority is not trusted. */
export const UNKNOWN_AUTHORITY =
  /SELF_SIGNED_CERT|^UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT)/;

/** Empty if there is none. Of several, Go takes the last. */
export function commonName(certificate: X509Certificate): string {
  return [certificate.toLegacyObject().subject?.CN ?? []].flat().at(-1) ?? '';
}

/** Checks the other side of a handshake. @returns its certificate @throws Error */
export function checkCertificate(socket: TLSSocket, role: Role, trust: Trust): X509Certificate {
  const { settings, authorities, revoked } = trust;
  const isInDoubt = !socket.authorized || authorities.some((each) => isUnfitAnchor(each, role));
  const [own, ...sent] = certificatesOf(socket, isInDoubt || revoked !== null);
  if (own === undefined) throw new Error('it has sent no certificate');
  if (isInDoubt) {
    const fault = socket.authorized
      ? anchorFault([own, ...sent], authorities, role)
      : chainFault(String(socket.authorizationError), own, sent, authorities, role);
    if (fault !== null) {
      const { code, certificate } = fault;
      throw refusal(own, certificate, problemOf(code, certificate, role), code);
    }
  }
  const listed = revoked && revokedAmong(own, sent, authorities, revoked);
  if (listed) {
    const problem = `is revoked, by its serial number ${listed.serialNumber}; issue another one`;
    throw refusal(own, listed, problem, 'CERT_REVOKED');
  }
  const { allowedNames, allowedHosts } = settings;
  if (allowedNames.length > 0 && !allowedNames.includes(commonName(own))) {
    throw new CertificateError(own, `must have one of the allowed common names ${allowedNames}`);
  }
  if (allowedHosts.length > 0 && !allowedHosts.some((host) => namesHost(own, host))) {
    throw new CertificateError(own, `must name one of the allowed hosts ${allowedHosts}`);
  }
  return own;
}

/** Node 20 removes the chain from the connection when it returns it, and never frees it. */
function certificatesOf(socket: TLSSocket, needsChain: boolean): X509Certificate[] {
  if (!needsChain) {
    const { raw } = socket.getPeerCertificate();
    return raw ? [new X509Certificate(raw)] : [];
  }
  const all: X509Certificate[] = [];
  for (let next = socket.getPeerX509Certificate(); next; next = next.issuerCertificate)
    all.push(next);
  return all;
}

/**
 * etcd checks every certificate that the other side sends. A trusted authority above them counts
 * too, or a client would get in by leaving a revoked one out.
 */
function revokedAmong(
  own: X509Certificate,
  sent: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  revoked: RevocationList,
): X509Certificate | undefined {
  if (revoked.hasSerialOf(own)) return own;
  const chain = new Set([own, ...sent]);
  for (const each of chain) for (const issuer of issuersOf(each, authorities)) chain.add(issuer);
  return [...chain].find((each) => revoked.hasAuthority(each));
}

function refusal(own: X509Certificate, faulty: X509Certificate, problem: string, code: string) {
  const authority = faulty === own ? '' : `has the authority ${quoted(faulty.subject)}, which `;
  return new CertificateError(own, authority + problem, code);
}

function problemOf(code: string, certificate: X509Certificate, role: Role): string {
  const { issuer, validFrom, validTo } = certificate;
  if (UNKNOWN_AUTHORITY.test(code)) {
    return (
      `is by ${quoted(issuer)}, which leads to no trusted authority; ` +
      'trust its authority, or append the intermediate authorities to the certificate'
    );
  }
  const inChain = 'or has such an authority';
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return Date.parse(validTo) < Date.now()
        ? `has expired on ${validTo}; renew it`
        : 'has an authority that has expired; renew that';
    case 'CERT_NOT_YET_VALID':
      return `is not valid yet, ${inChain}: it begins on ${validFrom}; check the clocks`;
    case 'INVALID_PURPOSE':
      return `is not for ${role}s; issue it with the extended key usage ${role}Auth`;
    case 'CA_MD_TOO_WEAK':
      return 'has a weak or unusual signature; sign it with SHA-256';
    case 'KEY_TOO_SMALL':
      return `has a weak key; use P-256, or RSA with ${tlsLimits.rsaBitsMin} bits`;
    case 'UNHANDLED_EXTENSION':
      return (
        "has constraints that only OpenSSL checks, and OpenSSL refuses the chain's form; issue the " +
        `${role}'s certificate with the key usage digitalSignature, a subject of its own and an ` +
        'authority key identifier, and trust its authority'
      );
    case 'INVALID_CA':
    case 'PATH_LENGTH_EXCEEDED':
      return 'breaks the basic constraints of its chain; use an authority that may issue it';
    default:
      return 'fails the verification; `openssl verify` shows the cause, and a new one mends it';
  }
}

/** A name on one line. The other side chooses it, so it must not fill the log. */
function quoted(name = ''): string {
  return JSON.stringify(name.replaceAll('\n', ', ').slice(0, tlsLimits.shownNameCharsMax));
}
