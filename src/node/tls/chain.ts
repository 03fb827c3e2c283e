import type { X509Certificate } from 'node:crypto';
import { tlsLimits } from '../../shared/config/node/tls.ts';
import { must } from '../../shared/lib/assert.ts';
import { certificateFields, elementsOf, fieldsOf, Tag } from './der.ts';

/**
 * OpenSSL refuses some common forms that Go accepts:
 *
 * - a key usage without signatures;
 * - a certificate with the name of its authority, which OpenSSL takes for self-signed;
 * - one by the second of two authorities with one name, because OpenSSL tries only the first;
 * - one that is trusted itself, without its authority.
 *
 * It reports only the last of its errors, so such an error proves nothing about the rest of the
 * chain. This file therefore checks the whole chain again, and refuses what it does not evaluate:
 * name or policy constraints, other critical extensions, and keys or signatures that are not
 * listed as strong below. The dates and the usage count even for a certificate that is trusted.
 */

/** The role in which the other side presents its certificate. */
export type Role = 'client' | 'server';

/** OpenSSL's code for a fault, and the certificate that has it. */
export interface Fault {
  readonly code: string;
  readonly certificate: X509Certificate;
}

const STRICTER_THAN_GO =
  /^(INVALID_PURPOSE|DEPTH_ZERO_SELF_SIGNED_CERT|SELF_SIGNED_CERT_IN_CHAIN|CERT_SIGNATURE_FAILURE)$/;

const EXTENDED_USAGES = {
  server: '1.3.6.1.5.5.7.3.1',
  client: '1.3.6.1.5.5.7.3.2',
  any: '2.5.29.37.0',
} as const;

const BASIC_CONSTRAINTS = '551d13';
/** With key usage, extended key usage and alternative names. */
const EVALUATED = [BASIC_CONSTRAINTS, '551d0f', '551d25', '551d11'];
/** Name constraints and policy constraints bind even if they are not marked as critical. */
const CONSTRAINTS = ['551d1e', '551d24'];

/** RSA and ECDSA with SHA-256, SHA-384 or SHA-512, and Ed25519. Node would also verify MD5. */
const STRONG_SIGNATURE = /^(2a864886f70d01010[bcd]|2a8648ce3d04030[234]|2b6570)$/;
const STRONG_CURVES = ['prime256v1', 'secp384r1', 'secp521r1'];

/**
 * @param code OpenSSL's error for the certificate
 * @param sent the other certificates of the handshake
 * @param trusted the authorities, at any of which a chain may end
 * @returns null if the chain is valid by Go's rules
 */
export function chainFault(
  code: string,
  own: X509Certificate,
  sent: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  role: Role,
): Fault | null {
  const isTrusted = ({ raw }: X509Certificate) => trusted.some((each) => each.raw.equals(raw));
  if (!STRICTER_THAN_GO.test(code) && !isTrusted(own)) return { code, certificate: own };
  const candidates = new Set([...trusted, ...sent.slice(0, tlsLimits.chainLengthMax)]);
  let certificate = own;
  for (let depth = 0; ; depth++) {
    const fault = faultOf(certificate, depth, role);
    if (fault !== null) return { code: fault, certificate };
    if (isTrusted(certificate)) return null;
    if (!STRONG_SIGNATURE.test(certificateFields(certificate.raw).algorithm)) {
      return { code: 'CA_MD_TOO_WEAK', certificate };
    }
    const issuers = issuersOf(certificate, [...candidates]);
    // A file may keep the expired certificate of an authority beside the renewed one.
    const issuer = issuers.find((each) => faultOf(each, depth + 1, role) === null) ?? issuers[0];
    if (issuer === undefined) return { code: 'UNABLE_TO_GET_ISSUER_CERT', certificate };
    candidates.delete(issuer);
    certificate = issuer;
  }
}

/** Whether it is an authority that another one has signed. */
export function isIntermediate(certificate: X509Certificate): boolean {
  const { ca, issuer, subject } = certificate;
  return ca && !(issuer === subject && certificate.checkIssued(certificate));
}

/** Whether OpenSSL would end a chain at this trusted certificate although it must not be used. */
export function isUnfitAnchor(authority: X509Certificate, role: Role): boolean {
  return useFault(authority, role) !== null && isIntermediate(authority);
}

/**
 * OpenSSL checks neither the dates nor the usage of a trusted intermediate authority. Go does.
 * @param chain the certificates of a handshake that OpenSSL has accepted
 */
export function anchorFault(
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  role: Role,
): Fault | null {
  for (const each of chain) {
    const issuers = issuersOf(each, trusted);
    const [certificate] = issuers;
    if (certificate && issuers.every((issuer) => isUnfitAnchor(issuer, role))) {
      return {
        code: must(useFault(certificate, role), 'an unfit anchor has a fault'),
        certificate,
      };
    }
  }
  return null;
}

/** The candidates that have signed the certificate, and whose key usage allows that. */
export function issuersOf(
  certificate: X509Certificate,
  candidates: readonly X509Certificate[],
): X509Certificate[] {
  return candidates.filter(
    (issuer) => certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey),
  );
}

/** Why the certificate is not for this role at this time. */
function useFault(certificate: X509Certificate, role: Role): string | null {
  // Node's `keyUsage` is the extended key usage, and is missing if the certificate has none.
  const { validFrom, validTo, keyUsage: usages = [EXTENDED_USAGES.any] } = certificate;
  if (!(Date.parse(validFrom) <= Date.now())) return 'CERT_NOT_YET_VALID';
  if (!(Date.parse(validTo) >= Date.now())) return 'CERT_HAS_EXPIRED';
  const fits = usages.includes(EXTENDED_USAGES[role]) || usages.includes(EXTENDED_USAGES.any);
  return fits ? null : 'INVALID_PURPOSE';
}

/** @param depth the number of certificates below this one */
function faultOf(certificate: X509Certificate, depth: number, role: Role): string | null {
  const fault = useFault(certificate, role);
  if (fault !== null) return fault;
  const { extensions } = certificateFields(certificate.raw);
  if (!hasStrongKey(certificate)) return 'KEY_TOO_SMALL';
  for (const { id, isCritical } of extensions) {
    if (isCritical ? !EVALUATED.includes(id) : CONSTRAINTS.includes(id))
      return 'UNHANDLED_EXTENSION';
  }
  if (depth === 0) return null;
  const constraints = extensions.find(({ id }) => id === BASIC_CONSTRAINTS);
  if (!certificate.ca || constraints === undefined) return 'INVALID_CA';
  const [sequence] = elementsOf(constraints.value);
  const limit = fieldsOf(sequence).find(({ tag }) => tag === Tag.integer)?.content;
  const isTooLong = limit !== undefined && depth - 1 > Number(`0x${limit.toString('hex')}`);
  return isTooLong ? 'PATH_LENGTH_EXCEEDED' : null;
}

function hasStrongKey({ publicKey }: X509Certificate): boolean {
  const { modulusLength = 0, namedCurve = '' } = publicKey.asymmetricKeyDetails ?? {};
  return (
    modulusLength >= tlsLimits.rsaBitsMin ||
    STRONG_CURVES.includes(namedCurve) ||
    publicKey.asymmetricKeyType === 'ed25519'
  );
}
