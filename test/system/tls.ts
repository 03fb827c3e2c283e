import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Agent, setGlobalDispatcher } from 'undici';
import { Certificates, type Issued } from '../e2e/certificates.ts';

/** The user of the workload. With TLS it is also the common name of the clients' certificate. */
export const USER = 'app';

/** The authority of all runs with TLS, and the certificate of all their clients. */
class Authority {
  readonly files: Certificates;
  readonly client: Issued;
  readonly clientOptions: ReturnType<Certificates['clientOptions']>;

  constructor() {
    const directory = mkdtempSync(join(tmpdir(), 'edgetcd-system-tls-'));
    process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
    this.files = new Certificates(directory);
    this.client = this.files.issue(USER, { hosts: '' });
    this.clientOptions = this.files.clientOptions(this.client);
    // The platform's fetch and WebSocket take no certificate of their own.
    setGlobalDispatcher(new Agent({ connect: this.clientOptions, allowH2: false }));
  }

  /** The flags of a member that requires certificates from clients and from peers. */
  memberFlags({ cert, key }: Issued): string[] {
    return ['', 'peer-'].flatMap((side) => [
      ...[`--${side}cert-file`, cert, `--${side}key-file`, key],
      ...[`--${side}client-cert-auth`, `--${side}trusted-ca-file`, this.files.ca],
    ]);
  }

  /** The flags of a command that is a client. */
  get commandFlags(): string[] {
    return ['--cacert', this.files.ca, '--cert', this.client.cert, '--key', this.client.key];
  }
}

let made: Authority | null = null;

export function authority(): Authority {
  made ??= new Authority();
  return made;
}

/** The options of Node's clients for the server at a URL. */
export function tlsOptionsFor(url: string): Partial<Authority['clientOptions']> {
  return /^(https|wss):/.test(url) ? authority().clientOptions : {};
}
