import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { DEFAULT_TLS } from '../../node/tls/tls_settings.ts';
import { helpText } from '../../shared/lib/command.ts';
import { GRPC_PROXY, readProxyCommandLine } from './grpc_proxy_options.ts';

const read = (line: string) => readProxyCommandLine(line.split(' '));

it("reads the endpoints, and listens on etcd's port by default", () => {
  expect(read('--endpoints https://etcd.example.workers.dev')).toEqual({
    endpoints: ['https://etcd.example.workers.dev'],
    host: '127.0.0.1',
    port: 2379,
    advertisedUrl: null,
    tls: null,
    clusterTls: DEFAULT_TLS,
  });
});

it("accepts the command line of etcd's gRPC proxy", () => {
  const line = 'start --endpoints 127.0.0.1:2380,http://b:1/ --listen 0.0.0.0:23790';
  expect(read(line)).toMatchObject({
    endpoints: ['http://127.0.0.1:2380', 'http://b:1'],
    host: '0.0.0.0',
    port: 23790,
  });
  expect(read('--endpoints a:1 --listen [::1]:7')).toMatchObject({ host: '::1', port: 7 });
});

it('reads the name of a cluster, and endpoints with a path', () => {
  const endpoints = ['http://a:1/clusters/room-42', 'https://b/etcd/clusters/room-42'];
  expect(read('--endpoints a:1,https://b/etcd/ --cluster room-42')).toMatchObject({ endpoints });
  expect(read(`--endpoints ${endpoints}`)).toMatchObject({ endpoints });
});

it.each([
  ['bridge:23790', 'http://bridge:23790'],
  ['bridge:23790 --auto-tls', 'https://bridge:23790'],
  ['https://etcd.example.com/', 'https://etcd.example.com:443'],
])('advertises %s as %s', (flags, advertisedUrl) => {
  expect(read(`--endpoints a:1 --advertise-client-url ${flags}`)).toMatchObject({ advertisedUrl });
});

it('reads certificates', () => {
  const served = '--cert-file /c --key-file /k --trusted-ca-file /ca';
  expect(read(`--endpoints a:1 ${served} --cacert /other`)).toMatchObject({
    endpoints: ['https://a:1'],
    tls: { keyPair: { certFile: '/c', keyFile: '/k' }, trustedCaFile: '/ca', namesUsers: false },
    clusterTls: { keyPair: null, trustedCaFile: '/other', verifiesServers: true },
  });
});

it.each([
  ['', '--endpoints is missing'],
  ['--endpoints', '--endpoints'],
  [
    '--endpoints a:1 --advertise-client-url http://a:1/b',
    '--advertise-client-url must be host:port',
  ],
  [
    '--endpoints ftp://a',
    '--endpoints must be URLs like http://127.0.0.1:2379, separated by commas, not "ftp://a"',
  ],
  ['--endpoints a:1,', 'separated by commas, not "a:1,"'],
  ['--endpoints a:1 --cluster=', 'the name of a cluster is empty'],
  ['--endpoints a:1 --cluster a/b', 'the name of a cluster consists of'],
  ['--endpoints a:1 --listen b', '--listen must be host:port, not "b"'],
  ['--endpoints a:1 --listen b:65536', 'not "b:65536"'],
  ['--endpoints a:1 --cert-file x', 'TLS takes both --cert-file and --key-file'],
  ['--endpoints a:1 --trusted-ca-file x', 'TLS takes both --cert-file and --key-file'],
  ['--endpoints a:1 --cert x', 'TLS takes both --cert and --key'],
  ['--endpoints a:1 --lisen b:1', 'lisen'],
  ['stop --endpoints a:1', 'unexpected argument "stop"'],
])('rejects "%s"', (line, message) => {
  expect(() => read(line)).toThrow(message);
});

it('explains every flag, as does the document', () => {
  const output = helpText(GRPC_PROXY);
  const document = readFileSync(
    new URL('../../../docs/reference/protocols.md', import.meta.url),
    'utf8',
  );
  const flags = ['--endpoints', '--listen', '--cert-file', '--key-file', '--trusted-ca-file'];
  const known = [...output.matchAll(/^ +(--[a-z-]+)/gm)].map(([, flag]) => flag);
  expect(known).toEqual(expect.arrayContaining(flags));
  for (const flag of known) expect(document, flag).toContain(`\`${flag}\``);
  expect(output).toContain('127.0.0.1:2379');
});
