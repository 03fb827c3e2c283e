import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';

/** Like wrk, the load generators do not verify the server. */
export const UNVERIFIED = { rejectUnauthorized: false } as const;

/** Connects by the scheme of the URL. @param protocol for ALPN */
export function dial(url: URL, protocol: 'h2' | 'http/1.1' = 'http/1.1'): Socket {
  const isTls = url.protocol === 'https:';
  const to = { host: url.hostname, port: Number(url.port || (isTls ? 443 : 80)) };
  const socket = isTls
    ? connectTls({ ...to, ...UNVERIFIED, ALPNProtocols: [protocol] })
    : connect(to);
  return socket.setNoDelay(true);
}
