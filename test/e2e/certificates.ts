import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isInstalled } from '../support/node/installed.ts';

export const hasOpenssl = isInstalled('openssl', 'version');

/** The paths of a certificate and of its key. */
export interface Issued {
  readonly cert: string;
  readonly key: string;
}

export interface IssueOptions {
  /** By default the name of the files. Empty: none. */
  readonly commonName?: string;
  /** The alternative names, as OpenSSL writes them. Empty: none. */
  readonly hosts?: string;
  readonly isExpired?: boolean;
  /** Further lines of extensions, as OpenSSL writes them. A later line replaces an earlier one. */
  readonly extensions?: readonly string[];
  readonly digest?: string;
}

export interface AuthorityOptions {
  readonly commonName?: string;
  readonly extensions?: readonly string[];
  readonly serial?: string;
}

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];

const AUTHORITY = `
[ca]
default_ca = own
[own]
database = index
serial = serial
new_certs_dir = .
certificate = ca.crt
private_key = ca.key
default_md = sha256
default_crl_days = 2
unique_subject = no
policy = any
[any]
organizationName = optional
commonName = optional
`;

/** The files of a small certificate authority and of its certificates. */
export class Certificates {
  readonly ca: string;
  readonly #directory: string;

  /** @param parent signs this authority, which is then an intermediate one */
  constructor(directory: string, parent?: Certificates, options: AuthorityOptions = {}) {
    const { commonName = `ca ${crypto.randomUUID()}`, extensions = [], serial } = options;
    this.#directory = directory;
    this.ca = join(directory, 'ca.crt');
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'ca.cnf'), AUTHORITY);
    writeFileSync(join(directory, 'index'), '');
    const signer = parent ? ['-CA', parent.ca, '-CAkey', join(parent.#directory, 'ca.key')] : [];
    const subject = ['-subj', `/O=tests/CN=${commonName}`];
    const added = extensions.flatMap((line) => ['-addext', line]);
    this.#openssl(
      'req',
      '-x509',
      ...NEW_KEY,
      '-keyout',
      'ca.key',
      '-out',
      this.ca,
      ...subject,
      ...signer,
      ...added,
      ...(serial ? ['-set_serial', `0x${serial}`] : []),
    );
  }

  /** Issues a certificate for servers and clients, or renews the one of this name. */
  issue(name: string, options: IssueOptions = {}): Issued {
    const { commonName = name, hosts = 'IP:127.0.0.1,DNS:localhost', isExpired } = options;
    const { extensions = [], digest = 'sha256' } = options;
    const names = hosts === '' ? '' : `subjectAltName=${hosts}\n`;
    writeFileSync(
      join(this.#directory, 'new.ext'),
      `extendedKeyUsage=serverAuth,clientAuth\n${names}${extensions.join('\n')}\n`,
    );
    const subject = `/O=tests${commonName === '' ? '' : `/CN=${commonName}`}`;
    this.#openssl('req', ...NEW_KEY, '-keyout', 'new.key', '-out', 'new.csr', '-subj', subject);
    const life = isExpired
      ? ['-startdate', '200101000000Z', '-enddate', '200102000000Z']
      : ['-days', '2'];
    const files = ['-in', 'new.csr', '-extfile', 'new.ext', '-out', 'new.crt'];
    this.#openssl(
      'ca',
      '-config',
      'ca.cnf',
      '-batch',
      '-notext',
      '-rand_serial',
      ...['-md', digest],
      ...files,
      ...life,
    );
    const [cert = '', key = ''] = ['crt', 'key'].map((end) => {
      const path = join(this.#directory, `${name}.${end}`);
      renameSync(join(this.#directory, `new.${end}`), path);
      return path;
    });
    return { cert, key };
  }

  /** @returns the path of an expired certificate with the name and the key of an intermediate */
  expiredCopyOf({ ca }: Certificates): string {
    const path = `${ca}.expired`;
    const signer = ['-CA', this.ca, '-CAkey', 'ca.key'];
    this.#openssl('x509', '-in', ca, ...signer, '-days', '0', '-out', path);
    return path;
  }

  /** @returns the path of the revocation list */
  revoke({ cert }: Pick<Issued, 'cert'>): string {
    return this.revokeSerials([new X509Certificate(readFileSync(cert)).serialNumber]);
  }

  /** Replaces the revocation list. @param serials in hexadecimal @returns its path */
  revokeSerials(serials: readonly string[]): string {
    const lines = serials.map(
      (each) => `R\t400101000000Z\t200101000000Z\t${each}\tunknown\t/CN=a\n`,
    );
    writeFileSync(join(this.#directory, 'index'), lines.join(''));
    this.#openssl('ca', '-config', 'ca.cnf', '-gencrl', '-out', 'ca.crl');
    return join(this.#directory, 'ca.crl');
  }

  /** The options of Node for a client that trusts this authority. */
  clientOptions(own?: Issued): { ca: Buffer; cert?: Buffer; key?: Buffer } {
    const ca = readFileSync(this.ca);
    return own ? { ca, cert: readFileSync(own.cert), key: readFileSync(own.key) } : { ca };
  }

  #openssl(...args: readonly string[]): void {
    const { status, stderr } = spawnSync('openssl', args, {
      cwd: this.#directory,
      encoding: 'utf8',
    });
    if (status !== 0) throw new Error(`openssl ${args.join(' ')}: ${stderr}`);
  }
}
