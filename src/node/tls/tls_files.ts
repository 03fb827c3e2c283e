import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { tlsLimits } from '../../shared/config/node/tls.ts';
import { messageOf, StartError, systemCode } from '../common/start_error.ts';
import { isIntermediate } from './chain.ts';
import { RevocationList } from './revocation_list.ts';
import type { Pem } from './self_signed.ts';
import type { KeyPair, TlsSettings } from './tls_settings.ts';

/** The certificates, keys and authorities of one side at one moment. */
export interface Credentials {
  readonly server: SecureContextOptions;
  /** For outgoing connections. */
  readonly client: SecureContext;
  readonly authorities: readonly X509Certificate[];
}

type Warn = (text: string) => void;

const CERTIFICATE = /-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/g;

/** The settings of OpenSSL's "trusted certificate" that make it an anchor for any purpose. */
const TRUSTED_FOR_ANY_PURPOSE = Buffer.from('300830060604551d2500', 'hex');

/**
 * The content of files that may be renewed at any time. A renewal replaces one file after the
 * other, so the previous content stays while the files do not fit together.
 */
export class Renewable<T> {
  readonly #paths: readonly string[];
  readonly #read: () => T;
  readonly #failed: (cause: string) => void;
  #stamp: string;
  #content: T;
  #retryAtMs = Infinity;

  /** @throws StartError that names the file */
  constructor(paths: readonly string[], read: () => T, failed: (cause: string) => void) {
    this.#paths = paths;
    this.#read = read;
    this.#failed = failed;
    this.#stamp = stampOf(paths);
    this.#content = read();
  }

  /** The content for a new connection: the same object until a file changes. */
  current(): T {
    const stamp = stampOf(this.#paths);
    if (stamp === this.#stamp && performance.now() < this.#retryAtMs) return this.#content;
    this.#stamp = stamp;
    try {
      this.#content = this.#read();
      this.#retryAtMs = Infinity;
    } catch (error) {
      this.#retryAtMs = performance.now() + tlsLimits.rereadMs;
      this.#failed(messageOf(error));
    }
    return this.#content;
  }

  /** Whether the previous content is in use, because the files cannot be read now. */
  isStale(): boolean {
    this.current();
    return this.#retryAtMs !== Infinity;
  }
}

/** @param made a certificate that has no files @throws StartError */
export function credentialFiles(
  settings: TlsSettings,
  warn: Warn,
  made?: Pem,
): Renewable<Credentials> {
  const { keyPair, clientKeyPair, trustedCaFile } = settings;
  const pairs = [keyPair, clientKeyPair].flatMap((pair) => [pair?.certFile, pair?.keyFile]);
  return new Renewable(
    [...pairs, trustedCaFile].filter((path) => typeof path === 'string'),
    () => readCredentials(settings, warn, made),
    (cause) => warn(`${cause}; the previous certificates stay in use`),
  );
}

/** Apart from the credentials, so that a broken key delays no revocation. @throws StartError */
export function revocationFile(path: string, warn: Warn): Renewable<RevocationList> {
  return new Renewable(
    [path],
    () => parse(path, 'a revocation list', (file) => new RevocationList(file)),
    (cause) => warn(`${cause}; the previous revocation list stays in use`),
  );
}

function readCredentials(settings: TlsSettings, warn: Warn, made?: Pem): Credentials {
  const { keyPair, clientKeyPair, trustedCaFile, protocol } = settings;
  const authorities = trustedCaFile
    ? parse(trustedCaFile, 'certificates in PEM', readAuthorities)
    : [];
  const ca = trustedCaFile ? { ca: authorities.map(asAnchor) } : {};
  const server = { ...protocol, ...ca, ...(made ?? readPair(keyPair, warn)) };
  const other = clientKeyPair && { ...server, ...readPair(clientKeyPair, warn) };
  try {
    const own = createSecureContext(server);
    return { server, client: other ? createSecureContext(other) : own, authorities };
  } catch (error) {
    throw new StartError(`cannot use ${keyPair?.certFile ?? 'TLS'}: ${messageOf(error)}`);
  }
}

function readPair(
  pair: KeyPair | null,
  warn: Warn,
): { readonly cert?: Buffer; readonly key?: Buffer } {
  if (pair === null) return {};
  const { certFile, keyFile } = pair;
  const [cert, certificate] = parse(
    certFile,
    'a certificate in PEM',
    (file) => [file, new X509Certificate(file)] as const,
  );
  const [key, privateKey] = parse(
    keyFile,
    'a private key in PEM, without a passphrase',
    (file) => [file, createPrivateKey({ key: file, passphrase: '' })] as const,
  );
  if (!certificate.checkPrivateKey(privateKey)) {
    throw new StartError(`${keyFile} is not the key of the certificate ${certFile}`);
  }
  if (Date.parse(certificate.validTo) < Date.now()) {
    warn(`the certificate ${certFile} has expired on ${certificate.validTo}; renew it`);
  }
  return { cert, key };
}

/** Changes when a file is written or replaced, also behind a symbolic link, as Kubernetes does. */
function stampOf(paths: readonly string[]): string {
  const stamps = paths.map((path) => {
    try {
      const stats = statSync(path);
      // A pipe can be read only once.
      return stats.isFile() && `${stats.ino} ${stats.size} ${stats.ctimeMs}`;
    } catch (error) {
      return systemCode(error);
    }
  });
  return stamps.join();
}

/** @throws StartError */
function parse<T>(path: string, expected: string, read: (file: Buffer) => T): T {
  let file: Buffer;
  try {
    file = readFileSync(path);
  } catch (error) {
    throw new StartError(`cannot read ${path}: ${systemCode(error) ?? messageOf(error)}`);
  }
  try {
    return read(file);
  } catch {
    throw new StartError(`${path} must contain ${expected}`);
  }
}

/** @throws Error without any: Node would trust the public authorities */
function readAuthorities(file: Buffer): X509Certificate[] {
  const all = file.toString().match(CERTIFICATE);
  if (all === null) throw new Error('no certificate');
  return all.map((pem) => new X509Certificate(pem));
}

/**
 * Go ends a chain at any certificate of the file. OpenSSL does so at an intermediate authority only
 * if it is marked as trusted, and then leaves its dates and its usage to `anchorFault`.
 */
function asAnchor(authority: X509Certificate): string {
  if (!isIntermediate(authority)) return authority.toString();
  const lines = Buffer.concat([authority.raw, TRUSTED_FOR_ANY_PURPOSE])
    .toString('base64')
    .match(/.{1,64}/g);
  const label = 'TRUSTED CERTIFICATE-----';
  return [`-----BEGIN ${label}`, ...(lines ?? []), `-----END ${label}`].join('\n');
}
