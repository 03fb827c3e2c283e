import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { readMemberCommandLine } from './member_options.ts';
import { readCommandLine } from './start_options.ts';

const read = (flags: string, environment = {}) =>
  readMemberCommandLine(flags.split(' '), environment);

const CLIENTS = '--listen-client-urls https://10.0.0.1:2379 --cert-file c --key-file k';
const PEERS = [
  '--name m1 --initial-cluster m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380',
  '--initial-advertise-peer-urls https://10.0.0.1:2380 --listen-peer-urls https://10.0.0.1:2380',
].join(' ');
const PEER_FILES = '--peer-cert-file c --peer-key-file k --peer-trusted-ca-file ca';

it('keeps the settings of TLS from the member, and advertises https', () => {
  const { tls, variables } = read(`${CLIENTS} --trusted-ca-file ca`, {
    ETCD_CLIENT_CERT_AUTH: '1',
  });
  expect(tls?.clients).toMatchObject({ trustedCaFile: resolve('ca'), namesUsers: true });
  expect(variables['ETCD_ADVERTISE_CLIENT_URLS']).toBe('https://10.0.0.1:2379');
  expect(Object.keys(variables).filter((name) => /CERT|_FILE/.test(name))).toEqual([]);
});

it.each([
  [`${CLIENTS} --trusted-ca-file ca`, 'yes'],
  [CLIENTS, undefined],
  [`${CLIENTS.replace('2379', '2379,http://10.0.0.1:4001')} --trusted-ca-file ca`, undefined],
])('%s: ALLOW_NONE_AUTHENTICATION is %s', (flags, value) => {
  expect(read(flags).variables['ALLOW_NONE_AUTHENTICATION']).toBe(value);
});

it('takes the old names of the authorities, as flags and as variables', () => {
  const { tls } = read(`${CLIENTS} --ca-file ca`, { ETCD_PEER_CA_FILE: 'peer-ca' });
  expect(tls?.clients).toMatchObject({ trustedCaFile: resolve('ca'), namesUsers: false });
  expect(tls?.peers?.trustedCaFile).toBe(resolve('peer-ca'));
});

it.each([
  ['peer-cert-allowed-cn', { peers: { allowedNames: ['a', 'b', 'c'] } }],
  ['peer-cert-allowed-hostname', { peers: { allowedHosts: ['a', 'b', 'c'] } }],
  ['client-cert-allowed-hostname', { clients: { allowedHosts: ['a', 'b', 'c'] } }],
])('allows all values of a repeated --%s', (flag, tls) => {
  const files = `${CLIENTS} --trusted-ca-file ca ${PEERS} ${PEER_FILES}`;
  expect(read(`${files} --${flag} a,b --${flag}= --${flag} c`).tls).toMatchObject(tls);
});

it('verified peers need no PEER_SECRET, unless it is set', () => {
  expect(read(`${PEERS} ${PEER_FILES}`).trustsPeerCertificates).toBe(true);
  expect(read(`${PEERS} ${PEER_FILES}`, { PEER_SECRET: 's' }).trustsPeerCertificates).toBe(false);
});

it("translates Go's names of versions and ciphers", () => {
  const suites = [
    ...['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305'],
    ...['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256', 'TLS_RSA_WITH_AES_256_CBC_SHA'],
    ...['TLS_AES_128_GCM_SHA256', 'TLS_RSA_WITH_3DES_EDE_CBC_SHA'],
  ];
  const { tls } = read(`--auto-tls --tls-max-version TLS1.2 --cipher-suites ${suites}`);
  expect(tls?.clients?.protocol).toEqual({
    minVersion: 'TLSv1.2',
    maxVersion: 'TLSv1.2',
    ciphers:
      'ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305:AES256-SHA',
  });
});

it.each([
  ['--listen-client-urls https://127.0.0.1:1', 'needs --cert-file and --key-file, or --auto-tls'],
  ['--listen-metrics-urls https://127.0.0.1:1', 'an https URL in --listen-metrics-urls needs'],
  [PEERS, 'needs --peer-cert-file and --peer-key-file, or --peer-auto-tls'],
  [`${PEERS} --peer-auto-tls`, 'PEER_SECRET is not set'],
  [`${PEERS} --peer-auto-tls --peer-trusted-ca-file ca`, 'would reject the certificates'],
  [`${PEERS},http://10.0.0.1:7001 ${PEER_FILES}`, 'PEER_SECRET is not set'],
  [`${CLIENTS} --ca-file a --trusted-ca-file b`, '--ca-file is the old name of --trusted-ca-file'],
  [CLIENTS.replace('2379', '2379,http://10.0.0.1:2379'), 'both http and https at 10.0.0.1:2379'],
  [`${PEERS},http://10.0.0.1:2380 ${PEER_FILES}`, 'both http and https at 10.0.0.1:2380'],
  ['--cert-file c', 'TLS takes both --cert-file and --key-file'],
  [`${CLIENTS} --client-cert-auth`, '--client-cert-auth needs --trusted-ca-file'],
  ['--peer-cert-allowed-cn m1', 'needs --peer-trusted-ca-file'],
  [`${CLIENTS} --no-grpc`, '--no-grpc and TLS exclude each other'],
  [`${CLIENTS} --listen-peer-urls http://10.0.0.1:2379`, 'need ports of their own'],
  ['--listen-metrics-urls http://127.0.0.1:2379', 'need ports of their own'],
  ['--tls-min-version TLS1.1', 'one of TLS1.2, TLS1.3'],
  ['--tls-min-version TLS1.3 --tls-max-version TLS1.2', 'is greater than'],
  ['--cipher-suites TLS_RSA_WITH_ROT13', 'unexpected TLS cipher suite "TLS_RSA_WITH_ROT13"'],
])('refuses %s', (flags, message) => {
  expect(() => read(flags)).toThrow(message);
});

it('npm start takes the same flags', () => {
  const { tls, variables } = readCommandLine(['--auto-tls'], { ETCD_PEER_AUTO_TLS: 'true' });
  expect([tls?.clients?.selfSignedYears, tls?.peers?.verifiesServers]).toEqual([1, false]);
  expect(variables).toEqual({});
  expect(() => readCommandLine(['--trusted-ca-file=ca'])).toThrow('TLS takes both');
});
