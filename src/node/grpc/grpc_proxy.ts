import type { Duplex } from 'node:stream';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import type { Adapter } from '../front/port.ts';
import type { Upstream } from '../front/upstream.ts';
import { GrpcProxyMetrics } from './grpc_proxy_metrics.ts';
import { GrpcServer } from './grpc_server.ts';
import { addHealthService } from './health_service.ts';
import { LargeRanges } from './large_ranges.ts';
import { NamedClusters } from './named_clusters.ts';
import { PacedUpstream } from './paced_upstream.ts';
import { addReflectionService } from './reflection_service.ts';
import { addServices, type ServiceHost } from './services.ts';
import { WatchBroadcasts } from './watch_broadcasts.ts';

export interface GrpcProxyOptions extends Pick<ServiceHost, 'listedUrl' | 'dataDirectory'> {
  readonly upstream: Upstream;
  /** That cluster is a named one. */
  readonly isNamed?: boolean;
  /** Of the writes on their way to that cluster. By default it is a member beside this process. */
  readonly writeBytesMax?: number;
  /** Connects to a named cluster. Without it the proxy serves only one cluster. */
  named?(name: string): Upstream;
  /** Serves the HTTP/2 requests other than gRPC of a connection. Null: they get status 415. */
  pages?(socket: Duplex): Adapter | null;
  isHealthy(): Promise<boolean>;
}

/**
 * HTTP/2 at a port: it serves every service of etcd's API, and relays the calls to a cluster. It
 * holds no state except connections.
 */
export class GrpcProxy extends GrpcServer {
  readonly metrics: GrpcProxyMetrics;
  readonly #upstream: Upstream;
  readonly #named: NamedClusters;

  constructor({ named, isHealthy, pages, listedUrl, dataDirectory, ...options }: GrpcProxyOptions) {
    super(pages);
    const { ownWriteBytesMax, writeBytesMax } = grpcProxyLimits;
    const upstream = new PacedUpstream(options.upstream, options.writeBytesMax ?? ownWriteBytesMax);
    const broadcasts = new WatchBroadcasts(upstream, options.isNamed);
    this.#upstream = upstream;
    this.#named = new NamedClusters(
      named ? (name) => new PacedUpstream(named(name), writeBytesMax) : null,
    );
    this.metrics = new GrpcProxyMetrics(() => broadcasts.sharedCount + this.#named.sharedCount);
    const largeRanges = new LargeRanges();
    addServices(
      this,
      { upstream, broadcasts, metrics: this.metrics, largeRanges, listedUrl, dataDirectory },
      this.#named,
    );
    addHealthService(this, isHealthy);
    addReflectionService(this);
  }

  close(): void {
    this.#upstream.close();
    this.#named.close();
  }
}
