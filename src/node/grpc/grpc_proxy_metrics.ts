import type { Code } from '../../shared/api/errors/error.ts';
import type { Method } from '../../shared/api/methods.ts';
import { codeName } from '../../shared/metrics/calls.ts';
import type { Counter, Gauge } from '../../shared/metrics/metric.ts';
import { type Family, Registry } from '../../shared/metrics/registry.ts';

const LABELS = ['grpc_service', 'grpc_method', 'grpc_code'] as const;

/** The metrics of the gRPC proxy. */
export class GrpcProxyMetrics {
  readonly streams: Gauge;
  readonly #registry = new Registry();
  readonly #sharedWatches: () => number;
  readonly #handled: Family<Counter, typeof LABELS>;
  /** The same counters by method and code, which saves building label strings for every call. */
  readonly #byMethod = new Map<Method, Map<Code, Counter>>();
  readonly #connections: Gauge;
  readonly #watches: Gauge;
  readonly #memory: Gauge;
  readonly #cpu: Gauge;

  constructor(sharedWatches: () => number) {
    const registry = this.#registry;
    this.#sharedWatches = sharedWatches;
    this.#handled = registry.counters('edgetcd_bridge_handled_total', 'Completed calls.', LABELS);
    this.streams = registry.gauge('edgetcd_bridge_streams', 'Open streams.');
    this.#connections = registry.gauge('edgetcd_bridge_connections', 'Client connections.');
    this.#watches = registry.gauge(
      'edgetcd_bridge_shared_watches',
      'Upstream watches that clients share.',
    );
    this.#memory = registry.gauge(
      'process_resident_memory_bytes',
      'Resident memory of the process.',
    );
    this.#cpu = registry.gauge('process_cpu_seconds_total', 'CPU time of the process.');
  }

  handled(method: Method, code: Code): void {
    const counters = this.#byMethod.get(method) ?? new Map<Code, Counter>();
    this.#byMethod.set(method, counters);
    const { service, name } = method;
    const counter = counters.get(code) ?? this.#handled.with(service, name, codeName(code));
    counters.set(code, counter);
    counter.inc();
  }

  render(connections: number): string {
    const { user, system } = process.cpuUsage();
    this.#cpu.set((user + system) / 1e6);
    this.#memory.set(process.memoryUsage.rss());
    this.#watches.set(this.#sharedWatches());
    this.#connections.set(connections);
    return this.#registry.render();
  }
}
