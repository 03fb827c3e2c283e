/**
 * Recognizes public keys by their structure, so that no random secret passes for one. A bare
 * Ed25519 key or RSA modulus has no structure, and so cannot be told from a secret.
 */

export type PublicKeyForm =
  /** SubjectPublicKeyInfo, which is the content of BEGIN PUBLIC KEY. */
  | 'spki'
  | 'certificate'
  | 'pkcs1'
  | 'jwk'
  | 'ssh'
  /** The URL or the path of a key, which is as easy to learn. */
  | 'location'
  | 'other';

/** A text with a private or symmetric key is a secret, whatever else it has. */
const PRIVATE =
  /BEGIN [A-Z\d ]*PRIVATE KEY|[{,\s]["']?(d|k|priv)["']?\s*:|<D>|Private-(Key|Lines):/;

/** The first match counts. Forms may have lost or changed their blanks and quotes. */
const MARKS: readonly (readonly [RegExp, PublicKeyForm])[] = [
  [/\bkty["'\s]*[:=]["'\s]*(RSA|EC|OKP|AKP)\b|\be["'\s]*[:=]["'\s]*AQAB\b/, 'jwk'],
  [/BEGIN.?(X509.|TRUSTED.)?CERTIFICATE/, 'certificate'],
  [/BEGIN.?RSA.?PUBLIC.?KEY/, 'pkcs1'],
  [/BEGIN.?SSH2.?PUBLIC.?KEY|\b(ssh|ecdsa|sk)-\S{1,64}\s+AAAA/, 'ssh'],
  [/BEGIN.?PUBLIC.?KEY/, 'spki'],
  [/BEGIN[A-Z\d ]{0,32}(PUBLIC KEY|CERTIFICATE|PKCS7|CMS)|<Modulus>|Public-Key:/, 'other'],
  [/^\W*(did:key:z|k\d\.public\.|whpk_|age1[a-z\d]{58}\W*$)/, 'other'],
  // A secret may look like a URL or a path, so only an issuer and the name of a key count.
  [/^\W*https?:\/\/[\w.:-]+\W*$/i, 'location'],
  [/^\W*https?:\/\/\S*[/._-](jwks?|well-known|certs?|(public)?keys?|x509|pem)\b\S*$/i, 'location'],
  [/^\W*[\w./:~-]+\.(pem|crt|cer|der|jwks?)\W*$/i, 'location'],
  [/^\W*([\w./:~-]*\/)?[\w-]+\.pub\W*$/i, 'location'],
  [/^\W*(?=\S*(jwk|key|cert|public))[\w./:~-]+\.json\W*$/i, 'location'],
  // A binary file that was read as text: a sequence in a sequence, and the name of an algorithm.
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are the tags of DER
  [/^0.{1,3}0.*\x06([\x07\x09]\*\uFFFDH|\x03\+e)/s, 'other'],
];

/** Encodings inside each other, as a PEM file in a JSON text in a Kubernetes secret. */
const DEPTH_MAX = 3;

/** Null for a text that may be a secret. */
export function publicKeyForm(given: string, depth = 0): PublicKeyForm | null {
  const text = unescaped(given);
  if (PRIVATE.test(text) && /PRIVATE KEY|kty|<D>|Private-/.test(text)) return null;
  const marked = MARKS.find(([mark]) => mark.test(text));
  if (marked) return marked[1];
  for (const bytes of encodedIn(text)) {
    const inner = depth < DEPTH_MAX ? asciiOf(bytes) : null;
    const form = inner === null ? binaryForm(bytes) : publicKeyForm(inner, depth + 1);
    if (form !== null) return form;
  }
  return null;
}

/** Whether the text is one complete public key as PEM, and nothing else. */
export function isPublicKeyPem(text: string): boolean {
  const [, body] =
    /^-----BEGIN PUBLIC KEY-----([^-]+)(-----END PUBLIC KEY-----\s*)?$/.exec(text) ?? [];
  if (body === undefined || /[^\s\w+/=]/.test(body)) return false;
  return derForm(fromBase64(body.replace(/[\s=]/g, ''))) === 'spki';
}

/** Undoes the escapes of JSON, shells, URLs and XML. */
function unescaped(text: string): string {
  const char = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16));
  return text
    .replace(/(?:\\{1,4}u00|\\x|%)([\da-f]{2})/gi, char)
    .replace(/\\{1,8}[nrt]|&#x?\w{1,2};/g, '\n')
    .replace(/\\(?=\W)/g, '')
    .replaceAll('\\', '/');
}

/** The bytes of each long word in hex or base64, also if it is broken into lines. */
function* encodedIn(text: string): Iterable<Uint8Array> {
  const joined = text.replace(/\s/g, '');
  const words = new Set(`${text} ${joined}`.match(/[\w+/-]{40,}/g));
  for (const word of words) yield fromBase64(word);
  for (const word of words.add(joined.replace(/0x|[:,"'[\]{}]/g, ''))) {
    if (!/^([\da-f]{2})+$/i.test(word)) continue;
    yield new Uint8Array(word.length / 2).map((_, i) =>
      Number.parseInt(word.slice(2 * i, 2 * i + 2), 16),
    );
  }
}

/** Takes both alphabets, without padding. */
function fromBase64(word: string): Uint8Array {
  const whole = word.length % 4 === 1 ? word.slice(0, -1) : word;
  const chars = atob(whole.replaceAll('-', '+').replaceAll('_', '/'));
  return new Uint8Array(chars.length).map((_, i) => chars.charCodeAt(i));
}

/** Null unless the bytes are printable text. */
function asciiOf(bytes: Uint8Array): string | null {
  const isText = bytes.every((byte) => byte < 0x7f && (byte >= 0x20 || (byte >= 9 && byte <= 13)));
  return isText ? new TextDecoder().decode(bytes) : null;
}

function binaryForm(bytes: Uint8Array): PublicKeyForm | null {
  // RFC 4253: the length of the key's type, and then that type.
  const type =
    bytes[0] === 0 && numberOf(bytes.subarray(0, 3)) === 0n && asciiOf(bytes.subarray(4, 10));
  if (type && /^(ssh|ecdsa|sk)-/.test(type)) return 'ssh';
  return isCurvePoint(bytes) ? 'other' : derForm(bytes);
}

const [INTEGER, BIT_STRING, OID, SEQUENCE, TAGGED] = [0x02, 0x03, 0x06, 0x30, 0xa0];

/** Private keys have other shapes: they begin with a version, or have an octet string. */
function derForm(bytes: Uint8Array): PublicKeyForm | null {
  const outer = bytes[0] === SEQUENCE && elementsOf(bytes)[0];
  if (!outer) return null;
  const parts = elementsOf(outer.content);
  const has = (...tags: readonly number[]) => parts.map(({ tag }) => tag).join() === tags.join();
  const namesAlgorithm = parts.at(-2)?.content[0] === OID;
  if (has(SEQUENCE, BIT_STRING) && namesAlgorithm) return 'spki';
  if (has(SEQUENCE, SEQUENCE, BIT_STRING) && namesAlgorithm) return 'certificate';
  // Shorter contents could occur by chance, and no real key is so short.
  if (outer.content.length < 64) return null;
  if (has(INTEGER, INTEGER)) return 'pkcs1';
  // PKCS #7, a bundle of certificates.
  return has(OID, TAGGED) ? 'other' : null;
}

/** The elements of DER that the bytes begin with, up to the first one that is incomplete. */
function elementsOf(bytes: Uint8Array): { readonly tag: number; readonly content: Uint8Array }[] {
  const elements = [];
  for (let at = 0; at < bytes.length; ) {
    const [tag = 0, first = 0] = bytes.subarray(at, at + 2);
    const start = at + 2 + (first < 0x80 ? 0 : first - 0x80);
    at = start + (first < 0x80 ? first : Number(numberOf(bytes.subarray(at + 2, start))));
    if (at <= bytes.length) elements.push({ tag, content: bytes.subarray(start, at) });
  }
  return elements;
}

/** `p`, `a` and `b` of y² = x³ + ax + b (mod p), for P-256, P-384, P-521 and secp256k1. */
const CURVES: readonly (readonly [bigint, bigint, bigint])[] = [
  [
    2n ** 256n - 2n ** 224n + 2n ** 192n + 2n ** 96n - 1n,
    -3n,
    0x5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604bn,
  ],
  [
    2n ** 384n - 2n ** 128n - 2n ** 96n + 2n ** 32n - 1n,
    -3n,
    (0xb3312fa7e23ee7e4988e056be3f82d19181d9c6efe814112n << 192n) +
      0x0314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aefn,
  ],
  [
    2n ** 521n - 1n,
    -3n,
    (0x51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e1n << 256n) +
      0x56193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00n,
  ],
  [2n ** 256n - 2n ** 32n - 977n, 0n, 7n],
];

/** WebCrypto's format `raw`: the byte 4, and both coordinates. */
function isCurvePoint(bytes: Uint8Array): boolean {
  if (bytes[0] !== 4 || ![65, 97, 133].includes(bytes.length)) return false;
  const middle = (bytes.length + 1) / 2;
  const [x, y] = [numberOf(bytes.subarray(1, middle)), numberOf(bytes.subarray(middle))];
  return CURVES.some(([p, a, b]) => (x ** 3n + a * x + b - y ** 2n) % p === 0n);
}

function numberOf(bytes: Uint8Array): bigint {
  return bytes.reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n);
}
