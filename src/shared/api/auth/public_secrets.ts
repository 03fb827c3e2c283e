import { equalSecrets } from '../../lib/constant_time.ts';
import { isPublicKeyPem, type PublicKeyForm, publicKeyForm } from '../../lib/public_key.ts';

/**
 * Public key material is never a secret: anybody who knows it could send it, or sign with it
 * (RFC 8725 §2.1). A variable that has such a value accepts no token. No message shows the value.
 */

/** What a value is, and how it becomes PEM with BEGIN PUBLIC KEY. */
const FORMS: Readonly<Record<PublicKeyForm, readonly [what: string, conversion: string]>> = {
  spki: [
    'a public key that is quoted, encoded or incomplete',
    'set the lines of one PEM key and nothing else; `openssl pkey -pubin -inform DER` converts DER',
  ],
  certificate: ['a certificate', 'convert it with `openssl x509 -pubkey -noout`'],
  pkcs1: ['an RSA public key as PKCS #1', 'convert it with `openssl rsa -RSAPublicKey_in -pubout`'],
  jwk: [
    'a public key as JWK',
    "convert one key with Node's `crypto.createPublicKey({ key, format: 'jwk' }).export({ type: " +
      "'spki', format: 'pem' })`",
  ],
  ssh: ['an SSH public key', 'convert it with `ssh-keygen -e -m PKCS8`'],
  location: ['a URL or the path of a file', 'set the key itself'],
  other: ['a public key in another format', 'convert it with the tool that has made it'],
};

const PAGE = 'see docs/operation/authentication.md#a-public-key-is-no-secret';
const RANDOM = 'a random secret, as `openssl rand -hex 32` makes one';

/** Where no key is expected, a URL or a path is the owner's choice of a secret. */
function isPublic(value: unknown): boolean {
  const form = typeof value === 'string' ? publicKeyForm(value) : null;
  return form !== null && form !== 'location';
}

/** Why a variable that takes only a secret accepts no token; null if its value may be a secret. */
export function secretProblem(name: string, value: unknown): string | null {
  if (!isPublic(value)) return null;
  const fact = `${name} is a public key or a certificate, which is no secret and lets nobody in`;
  return `${fact}. Set ${RANDOM}: ${PAGE}`;
}

/** Whether a request has brought the value of such a variable, and that value is a secret. */
export function provesSecret(given: string, secret: string): boolean {
  return equalSecrets(given, secret) && !isPublic(secret);
}

/** The PEM of a variable that has a public key in the one form that verifies tokens, or null. */
export function publicPemOf(value: string): string | null {
  const pem = value.replaceAll('\\n', '\n');
  return isPublicKeyPem(pem) ? pem : null;
}

/** Why this value of EDGETCD_CLUSTER_KEY accepts no token; null for a secret and for a PEM key. */
export function clusterKeyProblem(key: unknown): string | null {
  const form = typeof key === 'string' && publicPemOf(key) === null ? publicKeyForm(key) : null;
  if (form === null) return null;
  const [what, conversion] = FORMS[form];
  return (
    `EDGETCD_CLUSTER_KEY is ${what}, so it accepts no token. It needs a secret, or PEM with BEGIN ` +
    `PUBLIC KEY: ${conversion}; ${PAGE}`
  );
}

/** Why ETCD_AUTH_TOKEN accepts no JWT with this key for HS256 and similar; null for a secret. */
export function signingSecretProblem(algorithm: string, key: string): string | null {
  const form = publicKeyForm(key);
  if (form === null) return null;
  const [what, conversion] = FORMS[form];
  const isReady = publicPemOf(key) !== null || key.startsWith('-----BEGIN CERTIFICATE-----');
  return (
    `the key of ${algorithm} in ETCD_AUTH_TOKEN is ${isReady ? 'a public key' : what}, so it ` +
    `accepts no JWT, and logins get simple tokens. Set ${RANDOM}, or pass the key as pub-key with ` +
    `its own sign-method, such as RS256${isReady ? '' : `, and first ${conversion}`}: ${PAGE}`
  );
}
