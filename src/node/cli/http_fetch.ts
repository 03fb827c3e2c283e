import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import type { EtcdOptions } from '../../client/index.ts';
import type { Profile } from './profiles.ts';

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
export function fetchWith(profile: Profile): Fetch {
  const tls = tlsOptions(profile);
  return async (url, { method = 'GET', headers, body, signal } = {}) => {
    const isTls = url.startsWith('https:');
    // An import would also load the platform's fetch, for an export of this module.
    const { request } = process.getBuiltinModule(isTls ? 'node:https' : 'node:http');
    const [, socket, path] = BY_SOCKET.exec(url) ?? [];
    const options = {
      ...(socket && { socketPath: decodeURIComponent(socket), hostname: 'localhost', path }),
      method,
      headers: headers as Record<string, string>,
      ...(signal && { signal }),
      ...(isTls && tls),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request(url, options, resolve);
      sent.on('error', (error) => reject(firstOf(error)));
      sent.end(body ?? undefined);
    });
    return responseOf(response) as unknown as Response;
  };
}

/** The options of Node's TLS connections. */
export function tlsOptions({ cacert, cert, key, insecure_skip_tls_verify: isUnverified }: Profile) {
  return {
    ...(cacert !== undefined && { ca: readFileSync(cacert) }),
    ...(cert !== undefined && { cert: readFileSync(cert) }),
    ...(key !== undefined && { key: readFileSync(key) }),
    rejectUnauthorized: !isUnverified,
  };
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
