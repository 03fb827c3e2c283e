import { createHmac, randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { certificateToken } from '../../shared/api/auth/certificate_token.ts';
import type { TlsFileState } from '../../shared/api/tls_file_state.ts';
import { must } from '../../shared/lib/assert.ts';
import { TlsContext, type TlsSurroundings } from '../tls/tls_context.ts';
import type { MemberTls, TlsSettings } from '../tls/tls_settings.ts';
import type { DirectoryLock } from './directory_lock.ts';
import { makeSocketDirectory } from './socket_directory.ts';

/** What the members of one supervisor share if they use TLS. */
export class ProcessTls {
  readonly clients: TlsContext | null;
  readonly peers: TlsContext | null;
  readonly discovery: TlsContext | null;
  /** Signs the common names of clients. Only the members of this start know it. */
  readonly certificateKey = randomBytes(32).toString('hex');
  /** Null after the end: another supervisor may have the data directory by then. */
  #directory: string | null;
  readonly #sockets: string[] = [];

  private constructor(
    clients: TlsContext | null,
    peers: TlsContext | null,
    discovery: TlsContext | null,
    directory: string,
  ) {
    this.#directory = directory;
    this.clients = clients;
    this.peers = peers;
    this.discovery = discovery;
  }

  /** @param around with the data directory @throws StartError */
  static async open(
    tls: MemberTls,
    around: Required<TlsSurroundings>,
    lock: DirectoryLock,
  ): Promise<ProcessTls> {
    const open = (settings: TlsSettings | null, side: string) =>
      settings &&
      TlsContext.open(settings, { ...around, directory: join(around.directory, 'fixtures', side) });
    return new ProcessTls(
      await open(tls.clients, 'client'),
      await open(tls.peers, 'peer'),
      await open(tls.discovery ?? null, 'discovery'),
      await makeSocketDirectory(around.directory, lock.descriptor, around.warn),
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

  /** The private socket of a member for one use. */
  socket(member: string, use: string): { readonly path: string } {
    const name = `${member} ${use}`;
    if (!this.#sockets.includes(name)) this.#sockets.push(name);
    const directory = must(this.#directory, 'the members have not stopped');
    return { path: join(directory, String(this.#sockets.indexOf(name))) };
  }

  close(): void {
    if (this.#directory !== null) rmSync(this.#directory, { recursive: true, force: true });
    this.#directory = null;
  }
}
