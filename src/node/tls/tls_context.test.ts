import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type ConnectionOptions, connect } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Certificates, hasOpenssl, type Issued } from '../../../test/e2e/certificates.ts';
import { POLL } from '../../../test/support/polls.ts';
import { TlsContext } from './tls_context.ts';
import { DEFAULT_TLS, type TlsSettings } from './tls_settings.ts';

const HOST = '127.0.0.1';
const directory = mkdtempSync(join(tmpdir(), 'edgetcd-tls-'));
const servers: Server[] = [];
const warnings: string[] = [];
let files: Certificates;
let foreign: Certificates;
let own: Issued;
let ann: Issued;

afterAll(() => {
  for (const server of servers) server.close();
  rmSync(directory, { recursive: true });
});

const pairOf = ({ cert, key }: Issued) => ({ certFile: cert, keyFile: key });

function open(settings: Partial<TlsSettings>, hosts = [HOST]): Promise<TlsContext> {
  const around = {
    directory: join(directory, 'auto'),
    hosts,
    warn: (line: string) => warnings.push(line),
  };
  return TlsContext.open({ ...DEFAULT_TLS, ...settings }, around);
}

/** A server that tells each client its user. @returns its port */
async function serve(settings: Partial<TlsSettings> = {}): Promise<number> {
  const usual = { keyPair: pairOf(own), trustedCaFile: files.ca, namesUsers: true };
  const context = await open({ ...usual, ...settings });
  const server = context.createServer({}, (socket, user) => socket.end(`user ${user}`));
  servers.push(server);
  await once(server.listen(0, HOST), 'listening');
  return (server.address() as AddressInfo).port;
}

/** What the server says, or "rejected". */
async function ask(port: number, client?: Issued, more: ConnectionOptions = {}): Promise<string> {
  const socket = connect({ host: HOST, port, ...files.clientOptions(client), ...more });
  return (await text(socket).catch(() => '')) || 'rejected';
}

describe.skipIf(!hasOpenssl)('TLS', () => {
  beforeAll(() => {
    files = new Certificates(join(directory, 'own'));
    foreign = new Certificates(join(directory, 'foreign'));
    own = files.issue('server');
    ann = files.issue('ann');
  });

  it('accepts only a valid certificate of the authority, whose common name is the user', async () => {
    const port = await serve();
    expect(await ask(port, ann)).toBe('user ann');
    expect(await ask(port, files.issue('none', { commonName: '' }))).toBe('user null');
    for (const client of [
      undefined,
      files.issue('old', { isExpired: true }),
      foreign.issue('ann'),
    ]) {
      expect(await ask(port, client)).toBe('rejected');
    }
    await expect.poll(() => warnings.join(), POLL).toContain('CERT_HAS_EXPIRED');
    expect(await ask(await serve({ namesUsers: false }), ann)).toBe('user null');
    expect(await ask(await serve({ trustedCaFile: null }))).toBe('user null');
  });

  it('obeys the allowed names and hosts, the revocation list and the address', async () => {
    const far = files.issue('far', { hosts: 'IP:192.0.2.1' });
    const restrictions = [
      { allowedNames: ['bob', 'ann'] },
      { allowedHosts: ['localhost'] },
      { crlFile: files.revoke(far) },
      { checksAddress: true },
    ];
    for (const settings of restrictions) {
      const port = await serve(settings);
      expect([await ask(port, ann), await ask(port, far)]).toEqual(['user ann', 'rejected']);
    }
    const port = await serve({ checksAddress: true });
    expect(await ask(port, files.issue('name', { hosts: 'DNS:localhost' }))).toBe('user name');
    expect(await ask(port, files.issue('bare', { hosts: '' }))).toBe('user bare');
  });

  it('trusts an intermediate authority without its root, and not its siblings', async () => {
    const intermediate = new Certificates(join(directory, 'intermediate'), files);
    const port = await serve({ trustedCaFile: intermediate.ca });
    expect(await ask(port, intermediate.issue('bob'))).toBe('user bob');
    expect(await ask(port, ann)).toBe('rejected');
  });

  it('obeys versions and ciphers', async () => {
    const older = { maxVersion: 'TLSv1.2' } as const;
    expect(await ask(await serve({ protocol: { minVersion: 'TLSv1.3' } }), ann, older)).toBe(
      'rejected',
    );
    const ciphers = 'ECDHE-ECDSA-AES256-GCM-SHA384';
    const port = await serve({ protocol: { ciphers } });
    expect(await ask(port, ann, { ...older, ciphers })).toBe('user ann');
    expect(await ask(port, ann, { ...older, ciphers: 'ECDHE-ECDSA-AES128-GCM-SHA256' })).toBe(
      'rejected',
    );
    expect(await ask(port, ann, { minVersion: 'TLSv1.3' })).toBe('user ann');
  });

  it('takes renewed files at the next connection, and keeps the old ones until they fit', async () => {
    const live = files.issue('live');
    const bundle = join(directory, 'bundle.crt');
    copyFileSync(files.ca, bundle);
    const port = await serve({ keyPair: pairOf(live), trustedCaFile: bundle });
    const [next, bob] = [foreign.issue('next'), foreign.issue('bob')];
    const steps = [
      () => writeFileSync(bundle, ''),
      () => copyFileSync(next.cert, live.cert),
      () => rmSync(live.key),
      () => copyFileSync(foreign.ca, bundle),
    ];
    for (const step of steps) {
      step();
      expect([await ask(port, ann), await ask(port, bob)]).toEqual(['user ann', 'rejected']);
    }
    copyFileSync(next.key, live.key);
    const ca = readFileSync(foreign.ca);
    expect([await ask(port, ann, { ca }), await ask(port, bob, { ca })]).toEqual([
      'rejected',
      'user bob',
    ]);
  });

  it('presents its newest certificate to a server, which it verifies', async () => {
    const keyPair = pairOf(files.issue('peer'));
    const client = await open({ keyPair, trustedCaFile: files.ca });
    const dial = (port: number) => client.connect({ host: HOST, port });
    const port = await serve();
    expect(await text(dial(port))).toBe('user peer');
    files.issue('peer', { commonName: 'renewed' });
    expect(await text(dial(port))).toBe('user renewed');
    const impostors = [
      [foreign.issue('server'), /leads to no trusted authority/],
      [
        files.issue('other', { hosts: 'IP:192.0.2.1' }),
        /is for IP Address:192.0.2.1; issue it for 127.0.0.1/,
      ],
      [files.issue('old', { isExpired: true }), /expired/],
    ] as const;
    for (const [impostor, reason] of impostors) {
      const at = await serve({ keyPair: pairOf(impostor) });
      await expect(text(dial(at))).rejects.toThrow(reason);
    }
  });

  it('names the file that is wrong', async () => {
    const wrong: [Partial<TlsSettings>, string][] = [
      [{ keyPair: { certFile: own.cert, keyFile: ann.key } }, `${ann.key} is not the key of`],
      [
        { keyPair: { certFile: own.key, keyFile: own.key } },
        `${own.key} must contain a certificate`,
      ],
      [{ trustedCaFile: own.key }, `${own.key} must contain certificates`],
      [{ crlFile: own.cert }, `${own.cert} must contain a revocation list`],
      [{ trustedCaFile: 'nowhere' }, 'cannot read nowhere: ENOENT'],
    ];
    for (const [settings, message] of wrong) await expect(open(settings)).rejects.toThrow(message);
  });

  it('makes a certificate for its hosts, and keeps it while it fits', async () => {
    const made = async (hosts: string[]): Promise<Buffer> => {
      await open({ selfSignedYears: 1 }, hosts);
      return readFileSync(join(directory, 'auto', 'cert.pem'));
    };
    const ca = await made([HOST]);
    const port = await serve({ keyPair: null, selfSignedYears: 1, trustedCaFile: null });
    expect(await ask(port, undefined, { ca })).toBe('user null');
    const wider = new X509Certificate(await made([HOST, '::1', 'm1.example']));
    expect(wider.checkHost('m1.example')).toBe('m1.example');
  });

  it('of a proxy needs no temporary directory for its own certificate', async () => {
    vi.stubEnv('TMPDIR', join(directory, 'removed'));
    const around = { hosts: [HOST], warn: (line: string) => warnings.push(line) };
    const context = await TlsContext.open({ ...DEFAULT_TLS, selfSignedYears: 1 }, around);
    vi.unstubAllEnvs();
    const server = context.createServer({}, (socket) => socket.end('served'));
    servers.push(server);
    await once(server.listen(0, HOST), 'listening');
    const { port } = server.address() as AddressInfo;
    expect(await ask(port, undefined, { rejectUnauthorized: false })).toBe('served');
    expect(context.staleFiles()).toEqual({ certificates: false });
  });
});
