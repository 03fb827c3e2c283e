import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttps } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  type AuthorityOptions,
  Certificates,
  hasOpenssl,
  type Issued,
} from '../../../test/e2e/certificates.ts';
import { fetchWith } from '../../cli/http_fetch.ts';
import { namesAddress } from './host_names.ts';
import { TlsContext } from './tls_context.ts';
import { DEFAULT_TLS, type TlsSettings } from './tls_settings.ts';

const HOST = '127.0.0.1';
const SERVED = 'served';
const ENCIPHERS = { extensions: ['keyUsage=keyEncipherment,dataEncipherment'] };
const NAMESAKE = { commonName: 'fleet', extensions: ['authorityKeyIdentifier=none'] };
/** The tests' own ends accept what the code under test must refuse. */
const LENIENT = { ciphers: 'DEFAULT:@SECLEVEL=0', rejectUnauthorized: false };

const directory = mkdtempSync(join(tmpdir(), 'edgetcd-tls-'));
const servers: Server[] = [];
let names = 0;
let root: Certificates;
let own: Issued;

const newPath = (): string => join(directory, String(++names));
const authority = (parent?: Certificates, options?: AuthorityOptions) =>
  new Certificates(newPath(), parent, options);
const pemOf = ({ cert, key }: Issued) => ({ cert: readFileSync(cert), key: readFileSync(key) });

function joined(...paths: string[]): string {
  const path = newPath();
  writeFileSync(path, paths.map((each) => readFileSync(each)).join(''));
  return path;
}

function withChain({ cert, key }: Issued, ...chain: Certificates[]): Issued {
  return { cert: joined(cert, ...chain.map(({ ca }) => ca)), key };
}

async function listen(server: Server): Promise<number> {
  servers.push(server);
  await once(server.listen(0, HOST), 'listening');
  return (server.address() as AddressInfo).port;
}

/** @returns a function that connects a client, and returns SERVED or the member's warning */
async function member(settings: Partial<TlsSettings>) {
  const warnings: string[] = [];
  const keyPair = { certFile: own.cert, keyFile: own.key };
  const all = { ...DEFAULT_TLS, keyPair, trustedCaFile: root.ca, ...settings };
  const context = new TlsContext(all, (line) => warnings.push(line));
  const port = await listen(context.createServer({}, (socket) => socket.end(SERVED)));
  const ask = async (client: Issued): Promise<string | undefined> => {
    const socket = connect({ host: HOST, port, ...LENIENT, ...pemOf(client) });
    return (await text(socket).catch(() => '')) || warnings.findLast((line) => /^rej/.test(line));
  };
  return Object.assign(ask, { context, port });
}

/** The verdicts of a member on a client, of a member on its peer, and of a command on a member. */
async function verdicts(issued: Issued, trustedCaFile = root.ca): Promise<unknown[]> {
  let requests = 0;
  const port = await listen(
    createHttps({ ...LENIENT, ...pemOf(issued) }, (_, response) => {
      requests++;
      response.end(SERVED);
    }),
  );
  const ask = await member({ trustedCaFile });
  const toPeer = ask.context.connect({ host: HOST, port });
  toPeer.write('GET / HTTP/1.0\r\n\r\n');
  const command = fetchWith({ endpoints: [], cacert: trustedCaFile });
  const outgoing = [
    await text(toPeer).then((page) => page.slice(-SERVED.length), String),
    await command(`https://${HOST}:${port}/`, {}).then((response) => response.text(), String),
  ];
  // A refused server gets no byte of a request.
  expect(requests).toBe(outgoing.filter((verdict) => verdict === SERVED).length);
  return [await ask(issued), ...outgoing];
}

const thrice = (verdict: string | RegExp) => Array(3).fill(expect.stringMatching(verdict));

afterAll(() => {
  for (const server of servers) server.close();
  rmSync(directory, { recursive: true });
});

describe.skipIf(!hasOpenssl)('certificates', () => {
  beforeAll(() => {
    root = authority(undefined, { commonName: 'fleet' });
    own = root.issue('server');
  });

  it('are accepted in the forms that Go accepts', async () => {
    const team = authority(root);
    const twin = authority(root, { commonName: 'fleet' });
    const forms: [Issued, string][] = [
      [root.issue('a', ENCIPHERS), root.ca],
      [root.issue('b', NAMESAKE), root.ca],
      [withChain(team.issue('c', ENCIPHERS), team), root.ca],
      [team.issue('d'), team.ca],
      [team.issue('e', ENCIPHERS), team.ca],
      [twin.issue('f'), twin.ca],
    ];
    for (const form of forms) expect(await verdicts(...form)).toEqual([SERVED, SERVED, SERVED]);
  });

  it('are accepted from either of two authorities with one name, and from no third', async () => {
    const [next, stranger] = [1, 2].map(() => authority(undefined, { commonName: 'fleet' })) as [
      Certificates,
      Certificates,
    ];
    const bare = { extensions: ['authorityKeyIdentifier=none'] };
    const both = joined(root.ca, next.ca);
    for (const issuer of [root, next]) {
      expect(await verdicts(issuer.issue('a', bare), both)).toEqual([SERVED, SERVED, SERVED]);
      const expired = issuer.issue('b', { ...bare, isExpired: true });
      expect(await verdicts(expired, both)).toEqual(thrice(/has expired/));
    }
    expect(await verdicts(stranger.issue('c', bare), both)).toEqual(thrice(/no trusted authority/));
  });

  it('are accepted if the file has the certificate itself, which vouches for no other', async () => {
    for (const issued of [own, withChain(own, root)])
      expect(await verdicts(issued, own.cert)).toEqual([SERVED, SERVED, SERVED]);
    const sibling = root.issue('a', { commonName: 'server' });
    expect(await verdicts(sibling, own.cert)).toEqual(thrice(/no trusted authority/));
    const expired = root.issue('b', { isExpired: true });
    expect(await verdicts(expired, expired.cert)).toEqual(thrice(/has expired/));
    const elsewhere = root.issue('c', { hosts: 'DNS:other.test' });
    expect((await verdicts(elsewhere, elsewhere.cert)).at(-1)).toMatch(/is for DNS:other.test/);
    const leaf = authority(root, { extensions: ['basicConstraints=CA:FALSE'] });
    expect(await verdicts(leaf.issue('d'), leaf.ca)).toEqual(thrice(/INVALID_CA|no trusted/));
  });

  it('are refused in those forms if anything else is wrong', async () => {
    const stranger = authority(undefined, { commonName: 'fleet' });
    const below = (parent: Certificates, extension: string) =>
      authority(parent, { extensions: [extension] });
    const noAuthority = below(root, 'basicConstraints=CA:FALSE');
    const noSigner = below(root, 'keyUsage=digitalSignature');
    const last = below(root, 'basicConstraints=critical,CA:TRUE,pathlen:0');
    const beyond = authority(last);
    const confined = below(root, 'nameConstraints=permitted;DNS:example.test');
    const forMail = below(root, 'extendedKeyUsage=emailProtection');
    const extended = (line: string) => ({
      ...NAMESAKE,
      extensions: [...NAMESAKE.extensions, line],
    });
    // OpenSSL itself accepts a server that may encipher keys, and then checks the constraints.
    const forData = { extensions: ['keyUsage=dataEncipherment'] };
    const wrong: [Issued, RegExp][] = [
      [stranger.issue('a', ENCIPHERS), /no trusted authority/],
      [withChain(stranger.issue('b', ENCIPHERS), stranger), /no trusted authority/],
      [stranger.issue('c', NAMESAKE), /no trusted authority/],
      [root.issue('d', { ...NAMESAKE, isExpired: true }), /has expired/],
      [root.issue('e', { ...NAMESAKE, digest: 'sha1' }), /weak|MD_TOO_WEAK/],
      [root.issue('f', extended('extendedKeyUsage=emailProtection')), /extended key usage/],
      [root.issue('g', extended('1.2.3.4=critical,ASN1:NULL')), /fails the verification/],
      [withChain(noAuthority.issue('h', ENCIPHERS), noAuthority), /INVALID_CA/],
      [withChain(noSigner.issue('i', ENCIPHERS), noSigner), /no trusted authority|CERTSIGN|UNSPEC/],
      [withChain(beyond.issue('j', ENCIPHERS), beyond, last), /PATH_LENGTH_EXCEEDED/],
      [withChain(confined.issue('k', { ...forData, hosts: `IP:${HOST}` }), confined), /UNHANDLED/],
      [withChain(forMail.issue('l', ENCIPHERS), forMail), /has the authority .* is not for/],
    ];
    for (const [issued, reason] of wrong) expect(await verdicts(issued)).toEqual(thrice(reason));
  });

  it('are refused below a trusted intermediate that has expired or has another usage', async () => {
    const forMail = authority(root, { extensions: ['extendedKeyUsage=emailProtection'] });
    const old = authority(root);
    const branch = authority(old);
    const expired = root.expiredCopyOf(old);
    const wrong: [Issued, string, RegExp][] = [
      [forMail.issue('a'), forMail.ca, /has the authority .* is not for/],
      [old.issue('b'), expired, /has the authority .* has expired/],
      [withChain(branch.issue('c'), branch), joined(root.ca, expired), /has expired/],
    ];
    for (const [issued, trusted, reason] of wrong)
      expect(await verdicts(issued, trusted)).toEqual(thrice(reason));
    const renewed = joined(expired, old.ca, forMail.ca, root.ca);
    for (const issued of [old.issue('d'), own])
      expect(await verdicts(issued, renewed)).toEqual([SERVED, SERVED, SERVED]);
  });

  it('gain no usage from their place in the file of authorities', async () => {
    const extensions = [
      'basicConstraints=CA:FALSE',
      'keyUsage=digitalSignature',
      'extendedKeyUsage=emailProtection',
      `subjectAltName=IP:${HOST}`,
    ];
    const { ca: cert } = authority(undefined, { extensions });
    const pinned = { cert, key: cert.replace(/crt$/, 'key') };
    expect(await verdicts(pinned, cert)).toEqual(thrice(/extended key usage/));
  });

  it('are checked again when a client offers its earlier session', async () => {
    const ann = root.issue('ann');
    const crlFile = root.revokeSerials([]);
    const { port } = await member({ crlFile });
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      root.revokeSerials([]);
      const options = { host: HOST, port, maxVersion, ...LENIENT, ...pemOf(ann) };
      const first = connect(options);
      const [[session], page] = await Promise.all([once(first, 'session'), text(first)]);
      expect(page).toBe(SERVED);
      root.revoke(ann);
      expect(await text(connect({ ...options, session })).catch(() => '')).toBe('');
    }
  });

  it('are refused with the address, the subject, the reason and the remedy', async () => {
    const ask = await member({});
    expect(await ask(root.issue('web', { extensions: ['extendedKeyUsage=serverAuth'] }))).toBe(
      'rejected a TLS connection from 127.0.0.1: the certificate "O=tests, CN=web" is not for ' +
        'clients; issue it with the extended key usage clientAuth (INVALID_PURPOSE)',
    );
  });

  it('are refused below a revoked authority, whether the client sends it or not', async () => {
    const team = authority(root);
    const branch = authority(team);
    const crlFile = root.revoke({ cert: team.ca });
    const revoked = /has the authority .* which is revoked/;
    const ask = await member({ crlFile });
    expect(await ask(own)).toBe(SERVED);
    expect(await ask(withChain(team.issue('a'), team))).toMatch(revoked);
    expect(await ask(withChain(branch.issue('b', ENCIPHERS), branch, team))).toMatch(revoked);
    const bundled = await member({ crlFile, trustedCaFile: joined(root.ca, team.ca, branch.ca) });
    expect(await bundled(branch.issue('c'))).toMatch(revoked);
    const port = await listen(createHttps(pemOf(withChain(team.issue('d'), team))));
    await expect(text(ask.context.connect({ host: HOST, port }))).rejects.toThrow(revoked);
  });

  it('are accepted below an authority with the number of a revoked client', async () => {
    const team = authority(root, { serial: '1000' });
    const ask = await member({ crlFile: team.revokeSerials(['1000']) });
    expect(await ask(withChain(team.issue('a'), team))).toBe(SERVED);
  });

  it('are found in long lists, in DER, and in the second list of a file', async () => {
    const ann = root.issue('ann');
    const others = Array.from({ length: 20_000 }, (_, i) => String(10_000_000 + i));
    const { serialNumber } = new X509Certificate(readFileSync(ann.cert));
    const long = root.revokeSerials([...others, serialNumber]);
    const der = newPath();
    writeFileSync(der, readFileSync(long, 'utf8').replace(/-.*-/g, ''), 'base64');
    for (const crlFile of [der, joined(authority().revokeSerials([]), long)]) {
      const ask = await member({ crlFile });
      expect([await ask(own), await ask(ann)]).toEqual([SERVED, expect.stringMatching(/revoked/)]);
    }
  });

  it('stay revoked while the list cannot be read, and a broken key delays no list', async () => {
    const [ann, bob, live] = [root.issue('ann'), root.issue('bob'), root.issue('live')];
    const crlFile = joined(root.revoke(ann));
    const whole = readFileSync(crlFile, 'utf8');
    const ask = await member({ crlFile, keyPair: { certFile: live.cert, keyFile: live.key } });
    for (const broken of ['', whole.slice(0, -60), whole + whole.slice(0, -60), null]) {
      if (broken === null) rmSync(crlFile);
      else writeFileSync(crlFile, broken);
      expect(ask.context.staleFiles()).toEqual({ certificates: false, revocation_list: true });
      expect([await ask(ann), await ask(bob)]).toEqual([expect.stringMatching(/revoked/), SERVED]);
    }
    rmSync(live.key);
    copyFileSync(root.revoke(bob), crlFile);
    expect(ask.context.staleFiles()).toEqual({ certificates: true, revocation_list: false });
    expect([await ask(ann), await ask(bob)]).toEqual([SERVED, expect.stringMatching(/revoked/)]);
  });

  it('with a wildcard name every address that the hosts file has in the domain', async () => {
    const { cert } = root.issue('all', { hosts: 'DNS:*.store.test' });
    const hostsFile = newPath();
    const lines = [
      '127.0.0.2 north.store.test',
      '127.0.0.3\ts South.Store.Test. # a',
      '0::1 w.store.test',
    ];
    writeFileSync(hostsFile, lines.join('\n'));
    for (const address of ['127.0.0.2', '::ffff:127.0.0.3', '::1']) {
      expect(await namesAddress(new X509Certificate(readFileSync(cert)), address, hostsFile)).toBe(
        true,
      );
    }
  });
});
