import type { Agent, IncomingMessage } from 'node:http';
import { Code, EtcdError, type EtcdOptions } from '../client/index.ts';
import { systemCode } from '../node/common/start_error.ts';
import { TlsContext } from '../node/tls/tls_context.ts';
import { DEFAULT_TLS } from '../node/tls/tls_settings.ts';
import { httpLimits } from '../shared/config/http.ts';
import type { Profile } from './logins/login.ts';
import { tlsAdvice } from './tls_advice.ts';

export type Fetch = NonNullable<EtcdOptions['fetch']>;

const BY_SOCKET = /^https?:\/\/unix\.invalid\/([^/]+)(\/.*)$/;

/**
 * The URL by which {@link fetchWith} reaches an endpoint of etcdctl such as `unix:///run/etcd` or
 * `unixs://etcd:2379`, which name files. @returns null for any other endpoint
 */
export function socketUrl(endpoint: string): string | null {
  const [, secure, path] = /^unix(s?):(?:\/\/)?(.+)$/.exec(endpoint) ?? [];
  // `unix:2379` is a host with its port.
  if (path === undefined || /^unixs?:\d+$/.test(endpoint)) return null;
  return `http${secure}://unix.invalid/${encodeURIComponent(path)}`;
}

/**
 * A fetch for the client. The platform's takes no certificates, and as long to load as the rest of
 * a command.
 */
export function fetchWith(profile: Profile, tls = tlsOf(profile)): Fetch {
  let agent: Agent | undefined;
  return async (url, { method = 'GET', headers, body, signal } = {}) => {
    const isTls = url.startsWith('https:');
    // An import would also load the platform's fetch, for an export of this module.
    const { request } = process.getBuiltinModule(isTls ? 'node:https' : 'node:http');
    if (isTls && (tls !== null || !usesNodesProxy()))
      agent ??= agentOf(tls ?? new TlsContext(DEFAULT_TLS, ignore));
    const [, socket, path] = BY_SOCKET.exec(url) ?? [];
    const options = {
      ...(socket && { socketPath: decodeURIComponent(socket), hostname: 'localhost', path }),
      method,
      headers: headers as Record<string, string>,
      ...(signal && { signal }),
      ...(isTls && { agent }),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request(url, options, resolve);
      sent.on('error', (error) => {
        const isNew = isTls && !sent.reusedSocket;
        reject(isNew ? explained(firstOf(error), url, profile) : firstOf(error));
      });
      sent.end(body ?? undefined);
    });
    return responseOf(response) as unknown as Response;
  };
}

/**
 * The TLS of a command, which checks certificates as a member does.
 * @returns null without a flag for it, which saves the command 15 ms
 * @throws StartError
 */
export function tlsOf({ cacert, cert, key, insecure_skip_tls_verify }: Profile): TlsContext | null {
  if (!cacert && !cert && !insecure_skip_tls_verify) return null;
  const settings = {
    ...DEFAULT_TLS,
    keyPair: cert === undefined ? null : { certFile: cert, keyFile: key ?? cert },
    trustedCaFile: cacert ?? null,
    verifiesServers: !insecure_skip_tls_verify,
  };
  return new TlsContext(settings, ignore);
}

/**
 * Whether the user has told Node to use `HTTPS_PROXY`, by `NODE_USE_ENV_PROXY`. Only Node's own
 * agent does that, and it takes none of a command's flags for TLS.
 */
function usesNodesProxy(): boolean {
  const variables = proxyVariables();
  return Boolean(variables?.['https_proxy'] || variables?.['HTTPS_PROXY']);
}

/** The variables in which Node looks for a proxy; undefined without `NODE_USE_ENV_PROXY`. */
export function proxyVariables(): NodeJS.ProcessEnv | undefined {
  const { options } = process.getBuiltinModule('node:https').globalAgent;
  return (options as { readonly proxyEnv?: NodeJS.ProcessEnv }).proxyEnv;
}

/** A command needs no warning, because the error of its request has the cause. */
function ignore(): void {}

function agentOf(tls: TlsContext): Agent {
  const { Agent } = process.getBuiltinModule('node:https');
  const agent = new Agent({ keepAlive: true, timeout: httpLimits.idleMemberMs });
  agent.createConnection = ({ host, port, socketPath: path }) =>
    tls.connect({ host: host ?? '', ...(path ? { path } : { port: Number(port) }) }).setNoDelay();
  return agent;
}

/** The error of a new TLS connection, with the flag that may be wrong. */
function explained(error: Error, url: string, profile: Profile): Error {
  const advice = tlsAdvice(error, profile);
  // With this code the client tries the other endpoints once, and repeats nothing.
  if (advice !== null) return new EtcdError(Code.unimplemented, `${new URL(url).origin} ${advice}`);
  // A server on Node can only close the connection, without an alert.
  if (profile.cert !== undefined && systemCode(error) === 'ECONNRESET') {
    error.message += ', perhaps because the server rejects --cert';
  }
  return error;
}

/** A host with several addresses has an error for each. */
function firstOf(error: Error): Error {
  return error instanceof AggregateError ? (error.errors[0] ?? error) : error;
}

/** What the client uses of a response. */
function responseOf(message: IncomingMessage) {
  const status = message.statusCode ?? 0;
  return {
    status,
    ok: status >= 200 && status < 300,
    headers: { get: (name: string) => message.headers[name]?.toString() ?? null },
    text: async (): Promise<string> => {
      const chunks: Buffer[] = [];
      for await (const chunk of message) chunks.push(chunk);
      return Buffer.concat(chunks).toString();
    },
    body: { getReader: () => readerOf(message) },
  };
}

function readerOf(message: IncomingMessage) {
  const chunks = message[Symbol.asyncIterator]();
  return {
    read: (): Promise<IteratorResult<Buffer>> => chunks.next(),
    cancel: async (): Promise<void> => {
      message.destroy();
    },
  };
}
