import { resolve } from 'node:path';
import { CLUSTER_FLAG, endpointUrls, readCluster } from '../../node/common/endpoint_flags.ts';
import { DEFAULT_TLS, hasCertificate, type TlsSettings } from '../../node/tls/tls_settings.ts';
import { TLS_FLAGS } from '../../server/settings/flag_table.ts';
import { allFlags, type Command, CommandLine, Wanted } from '../../shared/lib/command.ts';
import { readKeyPair, readTls } from './tls_flags.ts';

/** The options of `npm run grpc-proxy`. */
export interface ProxyOptions {
  readonly endpoints: readonly string[];
  readonly host: string;
  readonly port: number;
  /** Null: each client is given the URL that it has used. */
  readonly advertisedUrl: string | null;
  readonly tls: TlsSettings | null;
  readonly clusterTls: TlsSettings;
}

const LISTENER_FLAGS = [
  ...['cert-file', 'key-file', 'auto-tls', 'trusted-ca-file', 'client-crl-file'],
  ...['tls-min-version', 'tls-max-version', 'cipher-suites', 'self-signed-cert-validity'],
];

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
          flag: 'advertise-client-url',
          value: '<url>',
          meaning: 'The URL of the proxy in the member list; by default the one that a client used',
        },
      ],
    ],
    [
      'TLS for clients',
      allFlags({ flags: TLS_FLAGS }).filter(({ flag }) => LISTENER_FLAGS.includes(flag)),
    ],
    [
      'TLS to the cluster',
      [
        {
          flag: 'cacert',
          value: '<file>',
          meaning: 'Accept only members with a certificate by this CA',
        },
        {
          flag: 'cert',
          value: '<file>',
          meaning: 'The certificate of the proxy; it counts for all its clients',
        },
        { flag: 'key', value: '<file>', meaning: 'Its key' },
        { flag: 'insecure-skip-tls-verify', meaning: 'Accept any certificate' },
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
  // As in etcdctl, a certificate makes https the scheme of an endpoint that has none.
  const scheme = ['cacert', 'cert'].some((flag) => line.has(flag)) ? 'https' : 'http';
  const endpoints = (line.optional('endpoints', (text) => endpointUrls(text, scheme)) ?? []).map(
    readCluster(line),
  );
  const address = line.optional('listen-addr', addressOf) ?? line.value('listen', addressOf);
  const tls = { tls: listenerTls(line), clusterTls: clusterTls(line) };
  const advertisedUrl = line.optional('advertise-client-url', (text) =>
    advertisedUrlOf(text, tls.tls ? 'https' : 'http'),
  );
  line.check(line.args.length);
  return { endpoints, ...address, advertisedUrl, ...tls };
}

function addressOf(text: string): { host: string; port: number } {
  const match = /^(?:(.*):)?(\d{1,5})$/.exec(text);
  const port = Number(match?.[2] ?? Number.NaN);
  if (!(port <= 65_535)) throw new Wanted('host:port');
  const host = (match?.[1] ?? '127.0.0.1').replace(/^\[(.*)\]$/, '$1');
  return { host, port };
}

/** As in etcd, the scheme is optional. */
function advertisedUrlOf(text: string, scheme: string): string {
  const url = URL.parse(text.includes('://') ? text : `${scheme}://${text}`);
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== `${url.origin}/`)
    throw new Wanted('host:port, or a URL like https://etcd.example.com:2379');
  // A gRPC client knows no default port for http.
  return `${url.protocol}//${url.hostname}:${url.port || (url.protocol === 'https:' ? 443 : 80)}`;
}

/** Returns null if the listener does not use TLS. */
function listenerTls(line: CommandLine): TlsSettings | null {
  const tls = readTls(line)?.clients ?? null;
  if (tls !== null && !hasCertificate(tls)) {
    line.refuse('TLS takes both --cert-file and --key-file, or --auto-tls');
  }
  return tls;
}

function clusterTls(line: CommandLine): TlsSettings {
  return {
    ...DEFAULT_TLS,
    keyPair: readKeyPair(line, 'cert', 'key'),
    trustedCaFile: line.optional('cacert', resolve),
    verifiesServers: !line.isOn('insecure-skip-tls-verify'),
  };
}
