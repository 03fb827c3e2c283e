import { type Address, nameOf } from '../common/listen_url.ts';
import { DATABASES } from './data_directory.ts';

/** The platform's behaviour as of this date, the same as in the deployment's wrangler.toml. */
export const compatibilityDate = '2026-12-01';

/** Behaviour that no date turns on yet, also the same as in the deployment's wrangler.toml. */
export const compatibilityFlags = ['global_fetch_strictly_public', 'request_signal_passthrough'];

const usualV8Flags = [
  /*
   * A young generation of 4 MiB. The allocations of a request live until its response is sent. With
   * 1 MiB, each request is copied twice and then promoted. With 16 MiB, each collection delays all
   * calls by 16 to 20 ms.
   */
  '--min-semi-space-size=4',
  '--max-semi-space-size=4',
  // Helper threads cost more than they save on so little memory, and take cores from other members.
  '--no-parallel-scavenge',
  /*
   * Fewer full collections: by default there is one each second under load, for 10 to 30 ms. It
   * also discards the optimized code for all short-lived objects, which V8 then compiles again.
   */
  '--initial-old-space-size=128',
  '--external-memory-max-growing-factor=4',
];

/** Where workerd listens. It sets the headers on every request, in place of those of the client. */
export type WorkerdSocket = Address & { readonly headers?: Readonly<Record<string, string>> };

export interface Compatibility {
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
}

export interface ConfigInput {
  /** The files of the Worker's modules beside the configuration. The first is the entry. */
  readonly modules: readonly string[];
  /** The names of the Worker's variables. Their values are in the environment of the process. */
  readonly variables: readonly string[];
  /** The directory of the Durable Object's databases. */
  readonly persistPath: string;
  readonly listeners: readonly WorkerdSocket[];
  /** Certificates of own authorities, as PEM. */
  readonly authorities: readonly string[];
  /** The HTTP servers that the Worker reaches by a binding, by its name. */
  readonly services: Readonly<Record<string, Address>>;
  /** Flags of V8 instead of the usual ones. */
  readonly v8Flags?: readonly string[] | undefined;
  /** By default that of the deployment. */
  readonly compatibility?: Compatibility | undefined;
}

/**
 * The configuration of workerd for one member, as Cap'n Proto text; see workerd.capnp. The
 * supervisor runs workerd itself, because Miniflare restarts a process that was killed, puts a
 * proxy in front of it, and would decide where the databases are.
 */
export function workerdConfig(input: ConfigInput): string {
  const { modules, variables, persistPath, listeners, authorities, services } = input;
  const { v8Flags = usualV8Flags, compatibility = { compatibilityDate, compatibilityFlags } } =
    input;
  const bindings = [
    '(name = "MEMBER", durableObjectNamespace = "EtcdMember")',
    ...variables.map((name) => `(name = ${quote(name)}, fromEnvironment = ${quote(name)})`),
    ...Object.keys(services).map((name) => `(name = ${quote(name)}, service = ${quote(name)})`),
  ];
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  v8Flags = ${list(v8Flags.map(quote))},
  sockets = ${list(listeners.map(socket))},
  services = [
    (name = "internet", network = (
      allow = ["public", "private", "240.0.0.0/4"],
      tlsOptions = (trustBrowserCas = true, trustedCertificates = ${list(authorities.map(quote))})
    )),
    (name = "databases", disk = (path = ${quote(persistPath)}, writable = true)),
    ${Object.entries(services).map(external).join('')}
    (name = "edgetcd", worker = (
      modules = ${list(modules.map((name) => `(name = ${quote(name)}, esModule = embed ${quote(name)})`))},
      compatibilityDate = ${quote(compatibility.compatibilityDate)},
      compatibilityFlags = ${list(compatibility.compatibilityFlags.map(quote))},
      bindings = ${list(bindings)},
      durableObjectNamespaces = [(
        className = "EtcdMember",
        uniqueKey = ${quote(DATABASES)},
        enableSql = true
      )],
      durableObjectStorage = (localDisk = "databases")
    ))
  ]
);
`;
}

function socket(at: WorkerdSocket): string {
  const headers = Object.entries(at.headers ?? {}).map(
    ([name, value]) => `(name = ${quote(name)}, value = ${quote(value)})`,
  );
  const http = `(injectRequestHeaders = ${list(headers)})`;
  return `(name = ${address(at)}, address = ${address(at)}, http = ${http}, service = "edgetcd")`;
}

function external([name, at]: readonly [string, Address]): string {
  const http = '(forwardedProtoHeader = "x-forwarded-proto")';
  return `(name = ${quote(name)}, external = (address = ${address(at)}, http = ${http})),`;
}

function address(at: Address): string {
  if ('path' in at) return quote(`unix:${at.path}`);
  // Only the star means both families on every machine.
  return quote(at.host === '::' ? `*:${at.port}` : nameOf(at));
}

function list(items: readonly string[]): string {
  return `[${items.join(', ')}]`;
}

/** Cap'n Proto's strings differ from JSON's only in how they escape control characters. */
function quote(text: string): string {
  return JSON.stringify(text).replaceAll(/\\u00(..)/g, '\\x$1');
}
