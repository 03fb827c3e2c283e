import { createHmac, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { certificateToken } from '../../shared/api/auth/certificate_token.ts';
import type { TlsFileState } from '../../shared/api/tls_file_state.ts';
import { SOCKET_PATH_BYTES_MAX } from '../common/bind.ts';
import { StartError } from '../common/start_error.ts';
import { TlsContext, type TlsSurroundings } from '../tls/tls_context.ts';
import type { MemberTls, TlsSettings } from '../tls/tls_settings.ts';

/** What the members of one supervisor share if they use TLS. */
export class ProcessTls {
  readonly clients: TlsContext | null;
  readonly peers: TlsContext | null;
  readonly discovery: TlsContext | null;
  /** Signs the common names of clients. Only the members of this start know it. */
  readonly certificateKey = randomBytes(32).toString('hex');
  /** Only its owner can enter it, so no other user of the machine gets around the certificates. */
  readonly #directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  readonly #sockets: string[] = [];

  private constructor(
    clients: TlsContext | null,
    peers: TlsContext | null,
    discovery: TlsContext | null,
  ) {
    this.clients = clients;
    this.peers = peers;
    this.discovery = discovery;
  }

  /** @param around with the data directory @throws StartError */
  static async open(tls: MemberTls, around: Required<TlsSurroundings>): Promise<ProcessTls> {
    const open = (settings: TlsSettings | null, side: string) =>
      settings &&
      TlsContext.open(settings, { ...around, directory: join(around.directory, 'fixtures', side) });
    return new ProcessTls(
      await open(tls.clients, 'client'),
      await open(tls.peers, 'peer'),
      await open(tls.discovery ?? null, 'discovery'),
    );
  }

  /** Reads the files that have changed. */
  fileStates(): TlsFileState[] {
    return (['clients', 'peers'] as const).flatMap((side) =>
      Object.entries(this[side]?.staleFiles() ?? {}).map(([file, isStale]) => ({
        side,
        file,
        isStale,
      })),
    );
  }

  tokenOf(user: string): string {
    return certificateToken(user, createHmac('sha256', this.certificateKey).update(user).digest());
  }

  /** The private socket of a member for one use. @throws StartError */
  socket(member: string, use: string): { readonly path: string } {
    const name = `${member} ${use}`;
    if (!this.#sockets.includes(name)) this.#sockets.push(name);
    // A number, because the name of a member may be too long.
    const path = join(this.#directory, String(this.#sockets.indexOf(name)));
    if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return { path };
    throw new StartError(`${path} is too long for a Unix socket; set TMPDIR to a shorter path`);
  }

  close(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
