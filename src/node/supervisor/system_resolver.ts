import { lookup, Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Listener } from '../common/listen_url.ts';
import { StartError, systemCode } from '../common/start_error.ts';
import { HOST } from './ports.ts';

const types = { A: 1, AAAA: 28, SRV: 33 } as const;
type RecordType = keyof typeof types;

/** DNS response codes: success (possibly without records), server failure and unknown name. */
const statuses = { noError: 0, serverFailure: 2, noSuchName: 3 } as const;

/** Returns the records of a type, each as text. */
export type Lookup = (name: string, type: RecordType) => Promise<readonly string[]>;

/**
 * Resolves names as this machine does: SRV records by its name servers, addresses by the system's
 * resolver, which also reads the hosts file. If servers are given, they resolve everything.
 * @param servers as `127.0.0.1:53,10.0.0.53`, or null
 * @throws StartError
 */
export function systemLookup(servers: string | null): Lookup {
  const resolver = new Resolver({ timeout: 2_000, tries: 2 });
  if (servers !== null) {
    try {
      resolver.setServers(servers.split(','));
    } catch {
      throw new StartError(`EDGETCD_DNS_SERVERS must be like 10.0.0.53:53, not "${servers}"`);
    }
  }
  return async (name, type) => {
    if (type === 'SRV') {
      const records = await resolver.resolveSrv(name);
      return records.map(({ priority, weight, port, name: target }) =>
        [priority, weight, port, target].join(' '),
      );
    }
    if (servers !== null) {
      return type === 'A' ? await resolver.resolve4(name) : await resolver.resolve6(name);
    }
    const family = type === 'A' ? 4 : 6;
    return (await lookup(name, { family, all: true })).map(({ address }) => address);
  };
}

/** Responds to the queries of one member, on loopback. */
export class ResolverServer {
  readonly address: Listener;
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
    this.address = { host: HOST, port: (server.address() as AddressInfo).port };
  }

  static async listen(find: Lookup): Promise<ResolverServer> {
    const server = createServer(async ({ url = '' }, response) => {
      const answer = await answerDns(`http://${HOST}${url}`, find);
      response.writeHead(answer.status).end(await answer.text());
    });
    await once(server.listen(0, HOST), 'listening');
    return new ResolverServer(server);
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

/** Responds to a query in the JSON format of DNS over HTTPS. */
export async function answerDns(url: string, find: Lookup): Promise<Response> {
  const { searchParams } = new URL(url);
  const name = searchParams.get('name') ?? '';
  const requested = searchParams.get('type');
  const type = (['A', 'AAAA', 'SRV'] as const).find((known) => known === requested);
  if (type === undefined || name === '') return new Response('Bad Request\n', { status: 400 });
  try {
    const found = await find(name, type);
    const records = found.map((data) => ({ name, type: types[type], TTL: 0, data }));
    return answer(statuses.noError, records);
  } catch (error) {
    return answer(statusOf(systemCode(error)), []);
  }
}

function statusOf(code: string | undefined): number {
  if (code === 'ENODATA') return statuses.noError;
  return code === 'ENOTFOUND' ? statuses.noSuchName : statuses.serverFailure;
}

function answer(status: number, records: readonly object[]): Response {
  return Response.json({ Status: status, Answer: records });
}
