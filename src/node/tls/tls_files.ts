import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { messageOf, StartError, systemCode } from '../common/start_error.ts';
import type { KeyPair, TlsSettings } from './tls_settings.ts';

/** The content of all files at one moment. */
export interface Credentials {
  readonly server: SecureContextOptions;
  /** For outgoing connections. */
  readonly client: SecureContext;
  readonly revoked: ReadonlySet<bigint>;
}

type ReadRevoked = (file: Buffer) => ReadonlySet<bigint>;

const CERTIFICATE = /-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/g;

/** The settings of OpenSSL's "trusted certificate" that make it an anchor for any purpose. */
const TRUSTED_FOR_ANY_PURPOSE = Buffer.from('300830060604551d2500', 'hex');

/** The certificates, keys and authorities of one side, which may be renewed at any time. */
export class TlsFiles {
  readonly #settings: TlsSettings;
  readonly #readRevoked: ReadRevoked | null;
  readonly #warn: (text: string) => void;
  #stamp: string;
  #credentials: Credentials;

  private constructor(
    settings: TlsSettings,
    readRevoked: ReadRevoked | null,
    warn: (text: string) => void,
  ) {
    this.#settings = settings;
    this.#readRevoked = readRevoked;
    this.#warn = warn;
    this.#stamp = stampOf(settings);
    this.#credentials = this.#read();
  }

  /** @throws StartError that names the file */
  static async open(settings: TlsSettings, warn: (text: string) => void): Promise<TlsFiles> {
    const x509 = settings.crlFile === null ? null : await import('./x509.ts');
    return new TlsFiles(settings, x509?.revokedSerials ?? null, warn);
  }

  /**
   * The credentials for a new connection: the same object until a file changes. A renewal replaces
   * one file after the other, so the previous credentials stay while the files do not fit together.
   */
  current(): Credentials {
    const stamp = stampOf(this.#settings);
    if (stamp === this.#stamp) return this.#credentials;
    this.#stamp = stamp;
    try {
      this.#credentials = this.#read();
    } catch (error) {
      this.#warn(`${messageOf(error)}; the previous certificates stay in use`);
    }
    return this.#credentials;
  }

  #read(): Credentials {
    const { keyPair, clientKeyPair, trustedCaFile, crlFile, protocol } = this.#settings;
    const ca = trustedCaFile && parse(trustedCaFile, 'certificates in PEM', authorities);
    const server = { ...protocol, ...(ca && { ca }), ...this.#readPair(keyPair) };
    const readRevoked = this.#readRevoked;
    const revoked = crlFile && readRevoked && parse(crlFile, 'a revocation list', readRevoked);
    try {
      const own = createSecureContext(server);
      const other = clientKeyPair && { ...server, ...this.#readPair(clientKeyPair) };
      const client = other ? createSecureContext(other) : own;
      return { server, client, revoked: revoked || new Set() };
    } catch (error) {
      if (error instanceof StartError) throw error;
      throw new StartError(`cannot use ${keyPair?.certFile ?? 'TLS'}: ${messageOf(error)}`);
    }
  }

  #readPair(pair: KeyPair | null): { readonly cert?: Buffer; readonly key?: Buffer } {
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
      this.#warn(`the certificate ${certFile} has expired on ${certificate.validTo}; renew it`);
    }
    return { cert, key };
  }
}

/** Changes when a file is written or replaced, also behind a symbolic link, as Kubernetes does. */
function stampOf({ keyPair, clientKeyPair, trustedCaFile, crlFile }: TlsSettings): string {
  const pairs = [keyPair, clientKeyPair].flatMap((pair) => [pair?.certFile, pair?.keyFile]);
  const stamps = [...pairs, trustedCaFile, crlFile].map((path) => {
    try {
      const stats = path ? statSync(path) : null;
      return stats && `${stats.ino} ${stats.size} ${stats.ctimeMs}`;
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

/**
 * Go ends a chain at any certificate of the file. OpenSSL does so at an intermediate authority only
 * if it is marked as trusted. @throws Error without any: Node would trust the public authorities
 */
function authorities(file: Buffer): string[] {
  const all = file.toString().match(CERTIFICATE);
  if (all === null) throw new Error('no certificate');
  return all.map((pem) => {
    const { raw, issuer, subject } = new X509Certificate(pem);
    if (issuer === subject) return pem;
    const lines = Buffer.concat([raw, TRUSTED_FOR_ANY_PURPOSE])
      .toString('base64')
      .match(/.{1,64}/g);
    const label = 'TRUSTED CERTIFICATE-----';
    return [`-----BEGIN ${label}`, ...(lines ?? []), `-----END ${label}`].join('\n');
  });
}
