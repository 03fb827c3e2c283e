import {
  CLUSTER_FLAG,
  endpointUrls,
  readCluster,
  withScheme,
} from '../../node/common/endpoint_flags.ts';
import { oneOf, textValue } from '../../node/common/flag_values.ts';
import { type Address, readListenUrls } from '../../node/common/listen_url.ts';
import type { Timeouts } from '../../node/front/http_attempt.ts';
import type { Start } from '../../node/proxy/member_discovery.ts';
import { originOf } from '../../node/proxy/member_list.ts';
import type { MemberTls } from '../../node/tls/tls_settings.ts';
import {
  MEMBERSHIP_FLAGS,
  PROCESS_FLAGS,
  SHARED_FLAGS,
  TLS_FLAGS,
} from '../../server/settings/flag_table.ts';
import { checkVariables } from '../../server/settings/unsupported_vars.ts';
import {
  allFlags,
  type Command,
  type CommandLine,
  type Environment,
  Wanted,
} from '../../shared/lib/command.ts';
import { type FlagSection, variableOf } from '../../shared/lib/flags.ts';
import { readPairs } from '../../shared/lib/pairs.ts';
import { readEtcdCommandLine, unsupportedFlags } from './etcd_command.ts';
import { checkListeners, readTls } from './tls_flags.ts';

export interface ProxyOptions {
  readonly isReadonly: boolean;
  readonly listen: readonly Address[];
  /** As in etcd, the side of the peers finds the members, and that of the clients reaches them. */
  readonly tls: MemberTls | null;
  readonly start: Start;
  /** The value of EDGETCD_DNS_SERVERS, or null for the system's servers. */
  readonly dnsServers: string | null;
  readonly failureWaitMs: number;
  readonly refreshIntervalMs: number;
  readonly timeouts: Timeouts;
  /** Settings that have no effect, with the reasons. */
  readonly notes: readonly string[];
}

/** The flags and defaults of etcd's proxy, and --endpoints of `etcd gateway`. */
const FLAGS: readonly FlagSection[] = [
  [
    'Proxy',
    [
      {
        flag: 'proxy',
        value: '<on|readonly>',
        meaning: 'Forward all requests, or only reads',
        fallback: 'on',
      },
      {
        flag: 'listen-client-urls',
        value: '<url,…>',
        meaning: 'Where it listens for clients',
        fallback: 'http://localhost:2379',
      },
    ],
  ],
  [
    'Where the cluster is (one of the four)',
    [
      {
        flag: 'endpoints',
        value: '<url,…>',
        meaning: 'Client URLs of members, or of a deployment',
      },
      CLUSTER_FLAG,
      {
        flag: 'initial-cluster',
        value: '<name=url,…>',
        meaning: 'Peer URLs of members, as in their own settings',
      },
      {
        flag: 'discovery',
        value: '<url>',
        meaning: 'The discovery URL at which the members have met',
      },
      {
        flag: 'discovery-srv',
        value: '<domain>',
        meaning: 'The domain whose DNS SRV records name the members',
      },
      {
        flag: 'discovery-srv-name',
        value: '<suffix>',
        meaning: 'Search for _etcd-server-<suffix> instead',
      },
    ],
  ],
  [
    'Times, in milliseconds',
    [
      {
        flag: 'proxy-failure-wait',
        value: '<ms>',
        meaning: 'How long a failed member is excluded',
        fallback: '5000',
      },
      {
        flag: 'proxy-refresh-interval',
        value: '<ms>',
        meaning: 'The interval of the search for members',
        fallback: '30000',
      },
      {
        flag: 'proxy-dial-timeout',
        value: '<ms>',
        meaning: 'Timeout of a connection attempt; 0: none',
        fallback: '1000',
      },
      {
        flag: 'proxy-write-timeout',
        value: '<ms>',
        meaning: 'Timeout for sending a request; 0: none',
        fallback: '5000',
      },
      {
        flag: 'proxy-read-timeout',
        value: '<ms>',
        meaning: 'Timeout without data, also in streams; 0: none',
        fallback: '0',
      },
    ],
  ],
  ...TLS_FLAGS,
];

const timeMsMax = 86_400_000;

/** etcd's other flags. This proxy accepts them without using them, as etcd's does. */
const OTHERS = allFlags({
  flags: [PROCESS_FLAGS, ...MEMBERSHIP_FLAGS, ...SHARED_FLAGS],
}).filter(({ flag }) => allFlags({ flags: FLAGS }).every((each) => each.flag !== flag));

export const PROXY: Command = {
  name: 'npm run proxy --',
  about: 'Forwards requests to the members of a cluster, which it finds itself.',
  usage: '[flags]',
  flags: FLAGS,
  others: [...OTHERS, ...unsupportedFlags([...allFlags({ flags: FLAGS }), ...OTHERS])],
  notes: [
    'Each flag --a-b is also the variable ETCD_A_B and the key a-b of a --config-file. A flag together',
    'with its variable is an error. The proxy presents its own certificate to the members, where it',
    'counts for all its clients.',
  ],
  examples: [
    'npm run proxy -- --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379',
    'npm run proxy -- --endpoints https://edgetcd.example.workers.dev',
    'npm run proxy -- --proxy readonly --listen-client-urls http://127.0.0.1:8080 \\',
    '  --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380',
  ],
};

/** @throws CommandError */
export function readProxyOptions(argv: readonly string[], environment: Environment): ProxyOptions {
  const { line } = readEtcdCommandLine(PROXY, argv, environment);
  const time = (flag: string, leastMs: number): number =>
    line.value(flag, (text) => {
      const ms = Number(text);
      if (/^\d+$/.test(text) && ms >= leastMs && ms <= timeMsMax) return ms;
      throw new Wanted(`a number of milliseconds from ${leastMs} to ${timeMsMax}`);
    });
  const options = {
    isReadonly: line.value('proxy', (text) => oneOf(text, ['on', 'readonly'])) === 'readonly',
    listen: line.value('listen-client-urls', readListenUrls),
    tls: readTls(line),
    start: startOf(line),
    dnsServers: environment['EDGETCD_DNS_SERVERS'] || null,
    failureWaitMs: time('proxy-failure-wait', 1),
    refreshIntervalMs: time('proxy-refresh-interval', 1),
    timeouts: {
      dialMs: time('proxy-dial-timeout', 0),
      writeMs: time('proxy-write-timeout', 0),
      readMs: time('proxy-read-timeout', 0),
    },
  };
  checkListeners(line, 'listen-client-urls', options.listen, options.tls?.clients);
  checkOthers(line);
  line.check();
  return { ...options, notes: line.notes };
}

/** Notes the settings that a proxy does not use. A flag with an unsupported value is an error. */
function checkOthers(line: CommandLine): void {
  const own = new Set(allFlags({ flags: FLAGS }).map(({ flag }) => variableOf(flag)));
  for (const [variable, value] of Object.entries(line.variables)) {
    if (own.has(variable)) continue;
    const name = line.named(variable);
    const [problem] = checkVariables({ [variable]: value }).problems;
    if (problem !== undefined && name.startsWith('--')) line.refuse(line.named(problem));
    else line.notes.push(`${name} has no effect on a proxy`);
  }
}

/** Where to find the members; without URLs if the command line is invalid. */
function startOf(line: CommandLine): Start {
  const sources = ['endpoints', 'initial-cluster', 'discovery', 'discovery-srv'];
  const [source, second] = sources.filter((flag) => line.has(flag));
  if (source === undefined) line.refuse(`one of --${sources.join(', --')} is missing`);
  if (second !== undefined) line.refuse(`--${source} and --${second} exclude each other`);
  if (line.has('cluster') && source !== 'endpoints') line.refuse('--cluster needs --endpoints');
  if (source === 'discovery-srv') {
    const domain = line.value(source, textValue);
    const suffix = line.optional('discovery-srv-name', textValue) ?? '';
    return { kind: 'srv', name: { domain, suffix } };
  }
  if (source === 'discovery') return { kind: 'token', url: line.optional(source, httpUrl) ?? '' };
  if (source === 'endpoints') {
    const urls = line.optional(source, endpointUrls) ?? [];
    return { kind: 'clients', urls: urls.map(readCluster(line)) };
  }
  return { kind: 'peers', urls: line.optional('initial-cluster', peerUrls) ?? [] };
}

function peerUrls(text: string): string[] {
  const pairs = readPairs(text);
  if (typeof pairs === 'string') throw new Wanted(`a list of name=url (${pairs})`);
  return pairs.map(([, url]) => originOf(withScheme(url)) ?? notUrls());
}

function httpUrl(text: string): string {
  if (/^https?:\/\//.test(text) && URL.canParse(text)) return text;
  throw new Wanted('a URL like https://discovery.example/<token>');
}

function notUrls(): never {
  throw new Wanted('URLs like http://127.0.0.1:2379');
}
