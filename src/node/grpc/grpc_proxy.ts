import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TlsOptions } from 'node:tls';
import { grpcProxyLimits } from '../../config/bridge.ts';
import { PortMux } from '../front/port.ts';
import type { Upstream } from '../front/upstream.ts';
import { GrpcProxyMetrics } from './grpc_proxy_metrics.ts';
import { GrpcServer } from './grpc_server.ts';
import { addHealthService } from './health_service.ts';
import { NamedClusters } from './named_clusters.ts';
import { addReflectionService } from './reflection_service.ts';
import { addServices } from './services.ts';
import { WatchBroadcasts } from './watch_broadcasts.ts';

export interface GrpcProxyOptions {
  readonly host: string;
  readonly port: number;
  readonly tls: TlsOptions | null;
  readonly upstream: Upstream;
  /** Connects to a named cluster. Without it the proxy serves only one cluster. */
  named?(name: string): Upstream;
  /** Takes over connections that do not start with the HTTP/2 preface. */
  http1(socket: Socket): void;
  /**
   * Serves HTTP/2 requests other than gRPC, each through an in-memory HTTP/1 connection.
   * Without it they get status 415.
   */
  pages?(connection: Duplex): void;
  isHealthy(): Promise<boolean>;
}

/**
 * The gRPC proxy: it serves every service of etcd's API on one port, and relays the calls to a
 * cluster. It holds no state except connections.
 */
export class GrpcProxy {
  readonly metrics: GrpcProxyMetrics;
  readonly #portMux: PortMux;
  readonly #server: GrpcServer;
  readonly #upstream: Upstream;
  readonly #named: NamedClusters;

  constructor({ upstream, named, isHealthy, http1, pages, ...listening }: GrpcProxyOptions) {
    const broadcasts = new WatchBroadcasts(upstream);
    this.#upstream = upstream;
    this.#named = new NamedClusters(named ?? null);
    const server = new GrpcServer(pages ?? null);
    this.#server = server;
    this.#portMux = new PortMux({
      ...listening,
      http1,
      http2: (socket) => server.connected(socket),
    });
    this.metrics = new GrpcProxyMetrics({
      sharedWatches: () => broadcasts.sharedCount + this.#named.sharedCount,
      connections: () => this.#portMux.connectionCount,
    });
    const { metrics } = this;
    addServices(server, { upstream, broadcasts, metrics }, this.#named);
    addHealthService(server, isHealthy);
    addReflectionService(server);
  }

  /** @throws Error if the port is not available */
  listen(): Promise<void> {
    return this.#portMux.listen();
  }

  /**
   * Accepts no more connections, and lets pending gRPC calls complete for a limited time. Streams
   * end with an error that makes their clients switch to another endpoint.
   */
  async drain(): Promise<void> {
    this.#portMux.stopListening();
    await this.#server.drain(grpcProxyLimits.drainMs);
  }

  close(): void {
    this.#portMux.close();
    this.#upstream.close();
    this.#named.close();
  }
}
