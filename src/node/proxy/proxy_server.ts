import { once } from 'node:events';
import type { Server } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { proxyLimits } from '../../config/proxy.ts';
import { limits } from '../../config.ts';
import type { ProxyOptions } from '../cli/local/proxy_options.ts';
import type { Console } from '../common/console.ts';
import type { Listener } from '../common/listen_url.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import { Director } from '../front/director.ts';
import { ReverseProxy } from '../front/forwarder.ts';
import { httpServer } from '../front/http_server.ts';
import { ProxyMetrics } from '../front/proxy_metrics.ts';
import { Connections } from '../front/upstream_request.ts';
import { systemLookup } from '../supervisor/system_resolver.ts';
import { MemberDiscovery, peersByDns } from './member_discovery.ts';
import { listMembers } from './member_list.ts';

/** A proxy that accepts connections. */
export class ProxyServer {
  readonly #servers: readonly Server[];
  readonly #director: Director;
  readonly #connections: Connections;

  private constructor(servers: readonly Server[], director: Director, connections: Connections) {
    this.#servers = servers;
    this.#director = director;
    this.#connections = connections;
  }

  /**
   * Searches for the members once before it listens. If the cluster is unreachable, the proxy still
   * serves, and responds with errors.
   * @throws StartError when an address is unavailable
   */
  static async open(
    options: ProxyOptions,
    console: Pick<Console, 'line' | 'warning'>,
  ): Promise<ProxyServer> {
    const { timeouts, isReadonly, failureWaitMs, refreshIntervalMs } = options;
    const lookup = systemLookup(options.dnsServers);
    const discovery = new MemberDiscovery(options.start, {
      list: listMembers,
      resolve: (name) => peersByDns(name, lookup),
    });
    const director = new Director({
      find: () => discovery.find(),
      failureWaitMs,
      refreshIntervalMs,
      writeTimeoutMs: timeouts.writeMs,
      console,
    });
    const connections = new Connections(timeouts);
    const metrics = new ProxyMetrics();
    const proxy = new ReverseProxy({ director, connections, metrics, isReadonly });
    const servers = options.listen.map(() => serverOf(proxy, console));
    const opened = new ProxyServer(servers, director, connections);
    try {
      await director.start();
      for (const [i, server] of servers.entries()) await listen(server, options.listen[i]);
    } catch (error) {
      await opened.close();
      throw error;
    }
    return opened;
  }

  /** Stops accepting requests, and gives those in flight a bounded time. */
  async close(): Promise<void> {
    this.#director.stop();
    const closed = this.#servers.map((server) => {
      const ended = new Promise((resolve) => server.close(resolve));
      server.closeIdleConnections();
      return ended;
    });
    await Promise.race([
      Promise.all(closed),
      sleep(proxyLimits.stopTimeoutMs, undefined, { ref: false }),
    ]);
    for (const server of this.#servers) server.closeAllConnections();
    this.#connections.close();
  }
}

function serverOf(proxy: ReverseProxy, console: Pick<Console, 'warning'>): Server {
  // An error here concerns a single connection, which it closes.
  const guarded = (done: Promise<void>, end: () => void): void => {
    done.catch((error: unknown) => {
      console.warning(`a request failed: ${messageOf(error)}`);
      end();
    });
  };
  const options = {
    requestTimeout: limits.bodyTimeoutMs,
    keepAliveTimeout: proxyLimits.idleClientMs,
    keepAlive: true,
    keepAliveInitialDelay: proxyLimits.keepAliveMs,
    noDelay: true,
  };
  const server = httpServer(options, {
    request: (request, response) => {
      guarded(proxy.serve(request, response), () => response.destroy());
    },
    upgrade: (request, socket, head) => {
      guarded(proxy.upgrade(request, socket, head), () => socket.destroy());
    },
  });
  server.maxConnections = proxyLimits.connectionsMax;
  return server;
}

async function listen(server: Server, address: Listener | undefined): Promise<void> {
  try {
    server.listen({ ...address });
    await once(server, 'listening');
  } catch (error) {
    throw new StartError(`cannot listen: ${messageOf(error)}`);
  }
}
