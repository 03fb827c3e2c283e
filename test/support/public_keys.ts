import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto';
import type { PublicKeyForm } from '../../src/shared/lib/public_key.ts';

/** Public keys in the forms in which tools and identity providers hand them out. */

export const CERTIFICATE = `-----BEGIN CERTIFICATE-----
MIIBeDCCAR+gAwIBAgIUMsgaXg15u1QBNtBFKtayv2+wjDkwCgYIKoZIzj0EAwIw
ETEPMA0GA1UEAwwGc2lnbmVyMCAXDTI3MDEwNDA0MDYxMloYDzIxMjYxMjExMDQw
NjEyWjARMQ8wDQYDVQQDDAZzaWduZXIwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
AARLgrY0aEpVhj1/qgGMN3UBrBEy863UKSKNWgtB5AuAnfGoXm5SjDI9sxK1wmgs
+oYu3HnWKFIP2Pr/ABC8e3Yto1MwUTAdBgNVHQ4EFgQUfsPHlkSYuPzhcqEONm+n
+RDkm/YwHwYDVR0jBBgwFoAUfsPHlkSYuPzhcqEONm+n+RDkm/YwDwYDVR0TAQH/
BAUwAwEB/zAKBggqhkjOPQQDAgNHADBEAiAZM4dv25M3Fen2YUAWs0k/Ru2rS3A5
FKt+HJfChic3qwIgMMQYYfsknbq2A9xUUOg7bCKHsSWgBbu1u/UnH3qynvs=
-----END CERTIFICATE-----
`;

export const RSA = generateKeyPairSync('rsa', { modulusLength: 2048 });
export const EC = generateKeyPairSync('ec', { namedCurve: 'P-256' });
export const ED = generateKeyPairSync('ed25519');

export const pemOf = (key: KeyObject) => `${key.export({ type: 'spki', format: 'pem' })}`;
const derOf = (key: KeyObject) => key.export({ type: 'spki', format: 'der' });
const jwkOf = (key: KeyObject) => JSON.stringify(key.export({ format: 'jwk' }));

const PEM = pemOf(RSA.publicKey);
const JWK = jwkOf(RSA.publicKey);
const PKCS1 = RSA.publicKey.export({ type: 'pkcs1', format: 'der' });
const CERTIFICATE_DER = new X509Certificate(CERTIFICATE).raw;
const SSH = Buffer.concat([
  Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0\x20'),
  derOf(ED.publicKey).subarray(-32),
]).toString('base64');

function pointOf(namedCurve: string, bytes: number): Buffer {
  return derOf(generateKeyPairSync('ec', { namedCurve }).publicKey).subarray(-bytes);
}

/** None of them is the PEM that EDGETCD_CLUSTER_KEY takes. */
export const PUBLIC_TEXTS: readonly (readonly [name: string, PublicKeyForm, text: string])[] = [
  ['a certificate', 'certificate', CERTIFICATE],
  ['a chain after a comment', 'certificate', `subject=CN=signer\n${CERTIFICATE}${CERTIFICATE}`],
  ['an escaped certificate', 'certificate', JSON.stringify(CERTIFICATE)],
  ['a certificate in a URL', 'certificate', encodeURIComponent(CERTIFICATE)],
  ['a certificate in base64', 'certificate', btoa(CERTIFICATE)],
  ['the body of a certificate', 'certificate', CERTIFICATE.replace(/-.*-/g, '')],
  ['x5c', 'certificate', JSON.stringify([CERTIFICATE_DER.toString('base64')])],
  ['XML', 'certificate', `<X509Certificate>${CERTIFICATE.replace(/-.*-/g, '')}</X509Certificate>`],
  ['PKCS #1', 'pkcs1', `${RSA.publicKey.export({ type: 'pkcs1', format: 'pem' })}`],
  ['PKCS #1 in base64', 'pkcs1', PKCS1.toString('base64')],
  ['PKCS #1 in hex', 'pkcs1', PKCS1.toString('hex').toUpperCase()],
  ['a JWK', 'jwk', JWK],
  ['a JWK Set', 'jwk', `{"keys": [${jwkOf(EC.publicKey)}, ${jwkOf(ED.publicKey)}]}`],
  ['a JWK in a JSON string', 'jwk', JSON.stringify(jwkOf(EC.publicKey))],
  ['a JWK whose quotes a shell has taken', 'jwk', jwkOf(ED.publicKey).replaceAll('"', '')],
  ['a JWK in base64url', 'jwk', Buffer.from(JWK).toString('base64url')],
  ['an SSH key', 'ssh', `ssh-ed25519 ${SSH} ann@laptop`],
  ['an authorized key', 'ssh', `restrict ssh-ed25519 ${SSH}`],
  ['the body of an SSH key', 'ssh', SSH],
  ['RFC 4716', 'ssh', `---- BEGIN SSH2 PUBLIC KEY ----\n${SSH}\n---- END SSH2 PUBLIC KEY ----`],
  ['quoted PEM', 'spki', JSON.stringify(PEM)],
  ['indented PEM', 'spki', PEM.replace(/^/gm, '  ')],
  ['PEM that was escaped twice', 'spki', PEM.replaceAll('\n', '\\\\n')],
  ['PEM without blanks', 'spki', PEM.replace(/\s/g, '')],
  ['two keys as PEM', 'spki', PEM + pemOf(EC.publicKey)],
  ['the start of PEM', 'spki', PEM.slice(0, 100)],
  ['PEM in base64', 'spki', btoa(PEM)],
  ['PEM in hex', 'spki', Buffer.from(PEM).toString('hex')],
  ['the escaped body of PEM', 'spki', JSON.stringify(PEM.replace(/-.*-/g, '').trim())],
  ['DER in base64', 'spki', derOf(ED.publicKey).toString('base64')],
  ['DER in base64url', 'spki', derOf(RSA.publicKey).toString('base64url')],
  ['DER in hex', 'spki', `0x${derOf(EC.publicKey).toString('hex')}`],
  ['DER in hex with colons', 'spki', derOf(ED.publicKey).toString('hex').replace(/..\B/g, '$&:')],
  ['DER that was read as text', 'other', derOf(RSA.publicKey).toString()],
  ['a point of P-256', 'other', pointOf('P-256', 65).toString('base64url')],
  ['a point of P-384', 'other', pointOf('P-384', 97).toString('hex')],
  ['a point of P-521', 'other', pointOf('P-521', 133).toString('base64')],
  ['a point of secp256k1', 'other', pointOf('secp256k1', 65).toString('hex')],
  ['a key of PGP', 'other', '-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmDMEZQ'],
  ['the URL of a JWK Set', 'location', 'https://login.example.com/.well-known/jwks.json'],
  ['the URL of certificates', 'location', 'https://team.example.com/cdn-cgi/access/certs'],
  ['the URL of keys', 'location', 'https://login.example.com/oauth2/v1/keys?client=web'],
  ['the URL of an issuer', 'location', 'https://login.of-the-team.example.com/'],
  ['the URL of a file', 'location', 'https://www.example.com/of-the-team/signer.pem'],
  ['the name of a JWK Set', 'location', '/etc/edgetcd/of-the-signer/jwks.json'],
  ['the name of an SSH key', 'location', '/etc/edgetcd/of-the-signer/id_rsa.pub'],
  ['a path', 'location', '/etc/edgetcd/keys/of-the-signer/public.pem'],
];
