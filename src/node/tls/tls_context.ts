import { constants } from 'node:crypto';
import { isIP } from 'node:net';
import {
  type ConnectionOptions,
  checkServerIdentity,
  connect,
  createServer,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls';
import { tlsLimits } from '../../shared/config/node/tls.ts';
import { messageOf, systemCode } from '../common/start_error.ts';
import { CertificateError, checkCertificate, commonName, type Trust } from './certificate_check.ts';
import { namesAddress, plainAddress } from './host_names.ts';
import type { RevocationList } from './revocation_list.ts';
import { type Pem, selfSigned, selfSignedPair } from './self_signed.ts';
import { type Credentials, credentialFiles, type Renewable, revocationFile } from './tls_files.ts';
import type { TlsSettings } from './tls_settings.ts';

export interface TlsSurroundings {
  /** Keeps a self-signed certificate. Without it the certificate is only in memory. */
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
  readonly #credentials: Renewable<Credentials>;
  readonly #revoked: Renewable<RevocationList> | null;

  /** @throws StartError that names a file */
  constructor(settings: TlsSettings, warn: (text: string) => void, made?: Pem) {
    this.settings = settings;
    this.warn = throttled(warn);
    this.#credentials = credentialFiles(settings, this.warn, made);
    this.#revoked = settings.crlFile === null ? null : revocationFile(settings.crlFile, this.warn);
  }

  /** Also makes the self-signed certificate that the settings ask for. @throws StartError */
  static async open(given: TlsSettings, around: TlsSurroundings): Promise<TlsContext> {
    const { selfSignedYears: years } = given;
    const { directory, hosts, warn } = around;
    if (years === null) return new TlsContext(given, warn);
    if (directory === undefined) return new TlsContext(given, warn, await selfSigned(hosts, years));
    const keyPair = await selfSignedPair(directory, hosts, years);
    return new TlsContext({ ...given, keyPair }, warn);
  }

  /** Whether a listener accepts only clients with a valid certificate. */
  get verifiesClients(): boolean {
    return this.settings.trustedCaFile !== null;
  }

  /** For each kind of file in use: whether it cannot be read now, so that its old content stays. */
  staleFiles(): { readonly certificates: boolean; readonly revocation_list?: boolean } {
    const certificates = this.#credentials.isStale();
    return { certificates, ...(this.#revoked && { revocation_list: this.#revoked.isStale() }) };
  }

  /** A server that does not listen yet. */
  createServer(options: TlsOptions, accept: Accept): Server {
    let credentials = this.#credentials.current();
    const server = createServer({
      ...options,
      ...serverOptions(credentials),
      requestCert: this.verifiesClients,
      handshakeTimeout: tlsLimits.handshakeMs,
    });
    server.prependListener('connection', () => {
      const current = this.#credentials.current();
      if (current !== credentials) server.setSecureContext(serverOptions(current));
      credentials = current;
    });
    if (this.verifiesClients) server.on('keylog', (_, socket) => deferVerdict(socket));
    server.on('secureConnection', (socket) => void this.#admit(socket, accept));
    server.on('tlsClientError', (error, socket) => {
      const reason = socket.authorizationError ?? handshakeProblem(error);
      if (reason !== null) this.#reportRejection(socket.remoteAddress, String(reason));
      socket.destroy();
    });
    return server;
  }

  /**
   * Connects with the certificates of this moment. If the server's certificate is refused, the
   * socket fails with a {@link CertificateError} before it has sent any data.
   */
  connect(options: ConnectionOptions & { readonly host: string }): TLSSocket {
    const { host, port } = options;
    const socket = connect({
      ...options,
      ...(isIP(host) === 0 && { servername: host }),
      secureContext: this.#credentials.current().client,
      // The listener below decides instead, at the same moment at which Node would.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    });
    socket.on('error', (error: Error & { reason?: string }) => {
      // An alert of the server has a reason. The caller reports a server that is down.
      const reason = error instanceof CertificateError ? error.message : error.reason;
      if (reason !== undefined) this.warn(`no TLS connection to ${host}:${port}: ${reason}`);
    });
    if (!this.settings.verifiesServers) return socket;
    return socket.once('secureConnect', () => {
      try {
        const certificate = checkCertificate(socket, 'server', this.#trust());
        if (checkServerIdentity(host, certificate.toLegacyObject()) === undefined) return;
        const hosts = certificate.subjectAltName ?? 'no host';
        const problem = `is for ${hosts}; issue it for ${host}, or connect to one of its hosts`;
        throw new CertificateError(certificate, problem, 'ERR_TLS_CERT_ALTNAME_INVALID');
      } catch (error) {
        socket.destroy(error as Error);
      }
    });
  }

  async #admit(socket: TLSSocket, accept: Accept): Promise<void> {
    socket.on('error', () => socket.destroy());
    // A client could change its certificate after it was checked.
    socket.disableRenegotiation();
    if (!this.verifiesClients) return accept(socket, null);
    const { remoteAddress } = socket;
    let user: string | null;
    try {
      user = await this.#userOf(socket);
    } catch (error) {
      this.#reportRejection(remoteAddress, messageOf(error));
      return void socket.destroy();
    }
    if (!socket.destroyed) accept(socket, user);
  }

  /** @throws Error if the client is refused */
  async #userOf(socket: TLSSocket): Promise<string | null> {
    const { namesUsers, checksAddress } = this.settings;
    const certificate = checkCertificate(socket, 'client', this.#trust());
    if (checksAddress && !(await namesAddress(certificate, socket.remoteAddress ?? ''))) {
      const way = 'issue it for that address, or set --peer-skip-client-san-verification';
      throw new CertificateError(certificate, `is for ${certificate.subjectAltName}; ${way}`);
    }
    return (namesUsers && commonName(certificate)) || null;
  }

  #trust(): Trust {
    const { authorities } = this.#credentials.current();
    return { settings: this.settings, authorities, revoked: this.#revoked?.current() ?? null };
  }

  #reportRejection(address: string | undefined, reason: string): void {
    const from = address === undefined ? '' : ` from ${plainAddress(address)}`;
    this.warn(`rejected a TLS connection${from}: ${reason}`);
  }
}

/**
 * Node's `rejectUnauthorized` does two things: OpenSSL sends an alert to a client without a
 * certificate, and Node closes the connection of one that OpenSSL refuses. This keeps the alert,
 * and leaves the second to {@link checkCertificate}. Only the event `keylog` has the socket in
 * time. If Node renames its field, OpenSSL's refusals stand.
 */
function deferVerdict(socket: TLSSocket): void {
  Object.assign(socket, { _rejectUnauthorized: false });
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

function throttled(warn: (text: string) => void): (text: string) => void {
  const recent = new Set<string>();
  return (text) => {
    if (recent.has(text) || recent.size >= tlsLimits.warningsMax) return;
    recent.add(text);
    setTimeout(() => recent.delete(text), tlsLimits.warningIntervalMs).unref();
    warn(text);
  };
}
