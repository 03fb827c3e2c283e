import { isIP } from 'node:net';
import { Wanted } from '../../shared/lib/command.ts';

/** An address on which a process listens. */
export interface Listener {
  readonly host: string;
  readonly port: number;
  /** Its URL begins with https. */
  readonly isTls?: boolean;
}

/** An address of this machine, or a Unix socket. */
export type Address = Listener | { readonly path: string; readonly isTls?: boolean };

/** The URL at which this machine reaches an address. */
export function urlOf(at: Address): string {
  if ('path' in at) return `${at.isTls ? 'unixs' : 'unix'}://${at.path}`;
  return `${at.isTls ? 'https' : 'http'}://${hostInUrl(reachableHost(at.host))}:${at.port}`;
}

/** The start of the requests for a URL. That of a Unix socket names no host. */
export function originOf(url: string): string {
  return url.startsWith('unix') ? 'http://localhost' : url;
}

/**
 * Reads --listen-client-urls or --listen-peer-urls by etcd's rules: a URL has a scheme, an IP
 * address and a port, or names a Unix socket. Names except localhost are invalid, because they
 * could belong to another machine. @throws Wanted
 */
export function readListenUrls(text: string): Address[] {
  return text.split(',').map((item) => listenerOf(item.trim()));
}

/** The path, or the host with the port. */
export function nameOf(at: Address): string {
  return 'path' in at ? at.path : `${hostInUrl(at.host)}:${at.port}`;
}

/** Removes duplicates, because clients and peers may share an address. */
export function distinctListeners(listeners: readonly Address[]): Address[] {
  return [...new Map(listeners.map((at) => [nameOf(at), at])).values()];
}

/** Whether only this machine can connect. */
export function isLocal(at: Address): boolean {
  return 'path' in at || isLoopback(at.host);
}

/** The host at which this machine reaches a listener: loopback if it listens on all addresses. */
export function reachableHost(host: string): string {
  if (host === '0.0.0.0') return '127.0.0.1';
  return host === '::' ? '::1' : host;
}

/** Whether the host stands for all addresses of this machine. */
export function isOnAll(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

export function isLoopback(host: string): boolean {
  return host === '::1' || /^127(\.\d+){3}$/.test(host);
}

export function hostInUrl(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

function listenerOf(text: string): Address {
  // As in etcd, `unix://localhost:2379` is a file of that name in the working directory.
  const [, secure, path] = /^unix(s?):\/\/([^\s?#]+)$/.exec(text) ?? [];
  if (path !== undefined) return { path, ...(secure && { isTls: true }) };
  const [, scheme, host = '', port] =
    /^(\w+):\/\/(\[[\da-fA-F:.]+\]|[^\s/?#@:[\]]+):(\d{1,5})\/?$/.exec(text) ?? [];
  if ((scheme !== 'http' && scheme !== 'https') || Number(port) < 1 || Number(port) > 65_535) {
    throw new Wanted('like http://127.0.0.1:2379 or unix:///run/etcd.sock');
  }
  const address = host === 'localhost' ? '127.0.0.1' : host.replace(/^\[|\]$/g, '');
  if (isIP(address) === 0) {
    throw new Wanted(`an address of this machine (expected IP in URL for binding: ${text})`);
  }
  return { host: address, port: Number(port), ...(scheme === 'https' && { isTls: true }) };
}
