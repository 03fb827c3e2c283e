import { constants, X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type ConnectionOptions,
  checkServerIdentity,
  createServer,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls';
import { tlsLimits } from '../../config/tls.ts';
import { messageOf, systemCode } from '../common/start_error.ts';
import { commonName, exclusionOf, namesAddress } from './certificate_check.ts';
import { selfSignedPair } from './self_signed.ts';
import { type Credentials, TlsFiles } from './tls_files.ts';
import type { TlsSettings } from './tls_settings.ts';

export interface TlsSurroundings {
  /** Keeps a self-signed certificate. Without it the certificate ends with the process. */
  readonly directory?: string;
  /** The hosts that it names. */
  readonly hosts: readonly string[];
  warn(text: string): void;
}

/** Takes a verified connection. @param user its common name, if that counts as a user */
export type Accept = (socket: TLSSocket, user: string | null) => void;

/** The TLS of one side of a process, for its listeners and for its outgoing connections. */
export class TlsContext {
  readonly settings: TlsSettings;
  /** Logs a warning, unless it has just been logged. */
  readonly warn: (text: string) => void;
  readonly #files: TlsFiles;

  private constructor(settings: TlsSettings, files: TlsFiles, warn: (text: string) => void) {
    this.settings = settings;
    this.warn = warn;
    this.#files = files;
  }

  /** @throws StartError */
  static async open(given: TlsSettings, around: TlsSurroundings): Promise<TlsContext> {
    const { selfSignedYears: years } = given;
    const keyPair =
      years === null
        ? given.keyPair
        : await selfSignedPair(around.directory ?? temporary(), around.hosts, years);
    const settings = { ...given, keyPair };
    const warn = throttled(around.warn);
    return new TlsContext(settings, await TlsFiles.open(settings, warn), warn);
  }

  /** Whether a listener accepts only clients with a valid certificate. */
  get verifiesClients(): boolean {
    return this.settings.trustedCaFile !== null;
  }

  /** A server that does not listen yet. */
  createServer(options: TlsOptions, accept: Accept): Server {
    let credentials = this.#files.current();
    const server = createServer({
      ...options,
      ...serverOptions(credentials),
      requestCert: this.verifiesClients,
      handshakeTimeout: tlsLimits.handshakeMs,
    });
    server.prependListener('connection', () => {
      const current = this.#files.current();
      if (current !== credentials) server.setSecureContext(serverOptions(current));
      credentials = current;
    });
    server.on('secureConnection', (socket) => void this.#admit(socket, credentials, accept));
    server.on('tlsClientError', (error, socket) => {
      const reason = socket.authorizationError ?? handshakeProblem(error);
      if (reason !== null) this.#reportRejection(socket, String(reason));
      socket.destroy();
    });
    return server;
  }

  /** The options of a connection to the host, with the certificates of this moment. */
  connectOptions(host: string): ConnectionOptions {
    const { client, revoked } = this.#files.current();
    return {
      secureContext: client,
      rejectUnauthorized: this.settings.verifiesServers,
      checkServerIdentity: (_, certificate) => {
        const exclusion = exclusionOf(new X509Certificate(certificate.raw), this.settings, revoked);
        return exclusion === null ? checkServerIdentity(host, certificate) : new Error(exclusion);
      },
    };
  }

  async #admit(socket: TLSSocket, { revoked }: Credentials, accept: Accept): Promise<void> {
    socket.on('error', () => socket.destroy());
    // A client could change its certificate after it was checked.
    socket.disableRenegotiation();
    if (!this.verifiesClients) return accept(socket, null);
    const problem = await this.#problemOf(socket, revoked).catch(messageOf);
    const certificate = socket.destroyed ? undefined : socket.getPeerX509Certificate();
    if (problem !== null) this.#reportRejection(socket, problem);
    if (problem !== null || certificate === undefined) return void socket.destroy();
    accept(socket, (this.settings.namesUsers && commonName(certificate)) || null);
  }

  async #problemOf(socket: TLSSocket, revoked: ReadonlySet<bigint>): Promise<string | null> {
    const certificate = socket.getPeerX509Certificate();
    if (!socket.authorized || certificate === undefined) return 'it has no valid certificate';
    const exclusion = exclusionOf(certificate, this.settings, revoked);
    if (exclusion !== null || !this.settings.checksAddress) return exclusion;
    if (await namesAddress(certificate, socket.remoteAddress ?? '')) return null;
    const way = '--peer-skip-client-san-verification accepts it';
    return `its certificate is for ${certificate.subjectAltName}; ${way}`;
  }

  #reportRejection({ remoteAddress }: TLSSocket, reason: string): void {
    const from = remoteAddress === undefined ? '' : ` from ${remoteAddress}`;
    this.warn(`rejected a TLS connection${from}: ${reason}`);
  }
}

/** A resumed session would skip the check of a certificate that has expired since. */
function serverOptions({ server }: Credentials) {
  return { ...server, secureOptions: server.ca ? constants.SSL_OP_NO_TICKET : 0 };
}

/** Null for a client that only connects and leaves, as the probes of load balancers do. */
function handshakeProblem(error: Error): string | null {
  if (systemCode(error) === 'ECONNRESET') return null;
  return (error as { reason?: string }).reason ?? error.message;
}

function temporary(): string {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

function throttled(warn: (text: string) => void): (text: string) => void {
  const recent = new Set<string>();
  return (text) => {
    if (recent.has(text) || recent.size >= tlsLimits.warningsMax) return;
    recent.add(text);
    setTimeout(() => recent.delete(text), tlsLimits.warningIntervalMs).unref();
    warn(text);
  };
}
