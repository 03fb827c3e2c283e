import { readFileSync } from 'node:fs';
import type { TlsOptions } from 'node:tls';
import { type Command, CommandLine, Wanted } from '../../../lib/command.ts';
import { messageOf } from '../../../lib/error.ts';
import { CLUSTER_FLAG, endpointUrls, readCluster } from '../../common/endpoint_flags.ts';

/** The options of `npm run grpc-proxy`. */
export interface ProxyOptions {
  readonly endpoints: readonly string[];
  readonly host: string;
  readonly port: number;
  readonly tls: TlsOptions | null;
}

export const GRPC_PROXY: Command = {
  name: 'npm run grpc-proxy --',
  about: 'Serves gRPC in front of a cluster that serves only HTTP.',
  usage: '[start] --endpoints <urls> [flags]',
  flags: [
    [
      'Flags',
      [
        {
          flag: 'endpoints',
          value: '<urls>',
          meaning: 'URLs of the cluster or of its members, separated by commas',
        },
        CLUSTER_FLAG,
        {
          flag: 'listen',
          value: '<address>',
          meaning: 'Address for clients; also --listen-addr, as in etcd',
          fallback: '127.0.0.1:2379',
        },
        {
          flag: 'cert-file',
          value: '<file>',
          meaning: 'Certificate of the listener; clients then need TLS',
        },
        { flag: 'key-file', value: '<file>', meaning: 'Key of the certificate' },
        {
          flag: 'trusted-ca-file',
          value: '<file>',
          meaning: 'CA that must have signed the certificates of clients',
        },
      ],
    ],
  ],
  others: [{ flag: 'listen-addr', value: '<address>', meaning: '' }],
  examples: [
    'npm run grpc-proxy -- --endpoints https://etcd.example.workers.dev',
    'etcdctl put foo bar',
    'npm run grpc-proxy -- --endpoints https://etcd.example.workers.dev --cluster room-42',
  ],
};

/**
 * Reads the flags of `etcd grpc-proxy start`.
 * @throws CommandError
 */
export function readProxyCommandLine(argv: readonly string[]): ProxyOptions {
  const line = new CommandLine(GRPC_PROXY, argv);
  const [extra] = line.args.slice(line.args[0] === 'start' ? 1 : 0);
  if (extra !== undefined) line.refuse(`unexpected argument "${extra}"`);
  if (!line.has('endpoints')) line.refuse('--endpoints is missing');
  const endpoints = (line.optional('endpoints', endpointUrls) ?? []).map(readCluster(line));
  const address = line.optional('listen-addr', addressOf) ?? line.value('listen', addressOf);
  const tls = tlsOf(line);
  line.check(line.args.length);
  return { endpoints, ...address, tls };
}

function addressOf(text: string): { host: string; port: number } {
  const match = /^(?:(.*):)?(\d{1,5})$/.exec(text);
  const port = Number(match?.[2] ?? Number.NaN);
  if (!(port <= 65_535)) throw new Wanted('host:port');
  const host = (match?.[1] ?? '127.0.0.1').replace(/^\[(.*)\]$/, '$1');
  return { host, port };
}

/** Returns null if the listener does not use TLS. */
function tlsOf(line: CommandLine): TlsOptions | null {
  const cert = line.optional('cert-file', fileText);
  const key = line.optional('key-file', fileText);
  const ca = line.optional('trusted-ca-file', fileText);
  if (!['cert-file', 'key-file', 'trusted-ca-file'].some((flag) => line.has(flag))) return null;
  if (!line.has('cert-file') || !line.has('key-file')) {
    line.refuse('TLS takes both --cert-file and --key-file');
  }
  if (cert === null || key === null) return null;
  const clients = ca === null ? {} : { ca, requestCert: true };
  return { cert, key, minVersion: 'TLSv1.2', ...clients };
}

function fileText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    throw new Wanted(`a file that can be read (${messageOf(error)})`);
  }
}
