import { isIP } from 'node:net';
import { Wanted } from '../../lib/command.ts';

/** An address on which a process listens. */
export interface Listener {
  readonly host: string;
  readonly port: number;
  /** Its URL begins with https. */
  readonly isTls?: boolean;
}

/** An address of this machine, or a Unix socket. */
export type Address = Listener | { readonly path: string };

/** The URL at which this machine reaches a listener. */
export function urlOf({ host, port, isTls }: Listener): string {
  return `${isTls ? 'https' : 'http'}://${hostInUrl(reachableHost(host))}:${port}`;
}

/**
 * Reads --listen-client-urls or --listen-peer-urls by etcd's rules: a URL has a scheme, an IP
 * address and a port. Names except localhost are invalid, because they could belong to another
 * machine. @throws Wanted
 */
export function readListenUrls(text: string): Listener[] {
  return text.split(',').map((item) => listenerOf(item.trim()));
}

/** Removes duplicates, because clients and peers may share an address. */
export function distinctListeners(listeners: readonly Listener[]): Listener[] {
  return [...new Map(listeners.map((at) => [`${at.host} ${at.port}`, at])).values()];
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

function listenerOf(text: string): Listener {
  const [, scheme, host = '', port] =
    /^(\w+):\/\/(\[[\da-fA-F:.]+\]|[^\s/?#@:[\]]+):(\d{1,5})\/?$/.exec(text) ?? [];
  if ((scheme !== 'http' && scheme !== 'https') || Number(port) < 1 || Number(port) > 65_535) {
    throw new Wanted('like http://127.0.0.1:2379');
  }
  const address = host === 'localhost' ? '127.0.0.1' : host.replace(/^\[|\]$/g, '');
  if (isIP(address) === 0) {
    throw new Wanted(`an address of this machine (expected IP in URL for binding: ${text})`);
  }
  return { host: address, port: Number(port), ...(scheme === 'https' && { isTls: true }) };
}
