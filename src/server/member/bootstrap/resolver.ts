import { limits } from '../../../shared/config.ts';
import { boundedText, type Fetch, fieldOf } from './http_body.ts';

export interface SrvRecord {
  readonly port: number;
  /** Without the trailing dot. */
  readonly target: string;
}

/** The DNS queries of the bootstrap. An unknown name has no records. */
export interface Resolver {
  srv(name: string): Promise<readonly SrvRecord[]>;
  /** The addresses of a host. An IP address resolves to itself. */
  addresses(host: string): Promise<readonly string[]>;
}

/** The host does not matter: the request goes to the service of the binding. */
const BINDING_URL = 'http://resolver/dns-query';

const TYPES = { A: 1, AAAA: 28, SRV: 33 } as const;
const NO_ERROR = 0;
const NO_SUCH_NAME = 3;

/**
 * DNS over HTTPS in JSON (`application/dns-json`), the only DNS of a Worker. A local member sends
 * the same queries to the process around it, which uses the system's resolver.
 */
export class DnsOverHttps implements Resolver {
  readonly #url: string;
  readonly #fetch: Fetch;

  constructor(url: string, fetch: Fetch) {
    this.#url = url;
    this.#fetch = fetch;
  }

  async srv(name: string): Promise<readonly SrvRecord[]> {
    return (await this.#query(name, 'SRV')).flatMap((data) => {
      const [, port, target] = /^\d+ +\d+ +(\d+) +(\S+?)\.?$/.exec(data) ?? [];
      return port === undefined || target === undefined ? [] : [{ port: Number(port), target }];
    });
  }

  async addresses(host: string): Promise<readonly string[]> {
    if (/^[\d.]+$|:/.test(host)) return [host];
    return [...(await this.#query(host, 'A')), ...(await this.#query(host, 'AAAA'))];
  }

  /** @throws Error when the query fails */
  async #query(name: string, type: keyof typeof TYPES): Promise<readonly string[]> {
    const url = new URL(this.#url);
    url.searchParams.set('name', name);
    url.searchParams.set('type', type);
    const headers = { accept: 'application/dns-json' };
    const response = await this.#fetch(url.href, { headers }, limits.dnsTimeoutMs);
    const text = await boundedText(response);
    if (!response.ok) throw new Error(`lookup ${name}: the resolver answered ${response.status}`);
    const answer: unknown = JSON.parse(text);
    const status = fieldOf(answer, 'Status');
    if (status === NO_SUCH_NAME) return [];
    if (status !== NO_ERROR) throw new Error(`lookup ${name}: DNS status ${String(status)}`);
    const records = fieldOf(answer, 'Answer');
    return (Array.isArray(records) ? records : [])
      .filter((record) => fieldOf(record, 'type') === TYPES[type])
      .map((record) => String(fieldOf(record, 'data')));
  }
}

/** The resolver of the process around the member, by its binding. Null on Cloudflare. */
export function boundResolver(binding: Fetch | undefined): Resolver | null {
  if (binding === undefined) return null;
  return new DnsOverHttps(BINDING_URL, binding);
}
