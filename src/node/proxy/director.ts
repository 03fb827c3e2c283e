import { Hedges } from '../../shared/api/silence.ts';
import { proxyLimits } from '../../shared/config/node/proxy.ts';
import type { Console } from '../common/console.ts';
import type { Dial, Endpoint, Endpoints } from '../front/endpoints.ts';
import { inOrder, ProbedEndpoint } from './probed_endpoint.ts';

/** The state of a reachable member. */
export interface ProbeResult {
  readonly latencyMs: number;
  readonly isHealthy: boolean;
}

export interface DirectorOptions {
  /** Returns the current client URLs of the members. */
  readonly find: () => Promise<readonly string[]>;
  readonly refreshIntervalMs: number;
  readonly failureWaitMs: number;
  readonly dial?: Dial;
  readonly console: Pick<Console, 'line' | 'warning'>;
  readonly probe?: (endpoint: Endpoint) => Promise<ProbeResult | null>;
  readonly nowMs?: () => number;
}

/**
 * Tracks the members and the order in which to try them. A member that fails is excluded until the
 * failure wait is over and it responds again.
 */
export class Director implements Endpoints {
  readonly hedges = new Hedges();
  readonly #options: DirectorOptions;
  readonly #probe: (endpoint: Endpoint) => Promise<ProbeResult | null>;
  readonly #now: () => number;
  #endpoints: readonly ProbedEndpoint[] = [];
  #refreshedMs = Number.NEGATIVE_INFINITY;
  #refreshing: Promise<void> | null = null;

  constructor(options: DirectorOptions) {
    this.#options = options;
    this.#probe = options.probe ?? probe;
    this.#now = options.nowMs ?? (() => performance.now());
  }

  /** The members to try, in order. */
  get available(): readonly ProbedEndpoint[] {
    return this.#endpoints.filter(({ isAvailable }) => isAvailable);
  }

  /** The member was unreachable, or its connection broke during a request. */
  failed(endpoint: ProbedEndpoint, reason: string): void {
    const { console } = this.#options;
    if (endpoint.fail(this.#now())) {
      console.warning(`marked endpoint ${endpoint.url} unavailable: ${reason}`);
    }
  }

  /** Finds the members and probes all of them. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  /** Starts the searches and probes that are due. */
  tick(): void {
    const nowMs = this.#now();
    const isLost = this.available.length === 0;
    const { refreshIntervalMs, failureWaitMs } = this.#options;
    const { searchIntervalMs } = proxyLimits;
    const intervalMs = isLost ? Math.min(searchIntervalMs, refreshIntervalMs) : refreshIntervalMs;
    if (nowMs - this.#refreshedMs >= intervalMs) void this.refresh();
    for (const endpoint of this.#endpoints) {
      const { failedMs, probedMs } = endpoint;
      const isDue = failedMs !== null && nowMs - Math.max(failedMs, probedMs) >= failureWaitMs;
      if (isDue) void this.#probeEndpoint(endpoint);
    }
  }

  async #refresh(): Promise<void> {
    this.#refreshedMs = this.#now();
    const urls = await this.#options.find();
    this.#setEndpoints(urls);
    await Promise.all(this.#endpoints.map((endpoint) => this.#probeEndpoint(endpoint)));
  }

  /** Adopts the new list of members, and keeps the state of those that stay. */
  #setEndpoints(urls: readonly string[]): void {
    const known = new Map(this.#endpoints.map((endpoint) => [endpoint.url, endpoint]));
    const isSame = urls.length === known.size && urls.every((url) => known.has(url));
    if (isSame) return;
    this.#options.console.line(`endpoints found: ${urls.join(', ') || 'none'}`);
    this.#endpoints = urls.map(
      (url) => known.get(url) ?? new ProbedEndpoint(url, Math.random(), this.#options.dial),
    );
  }

  async #probeEndpoint(endpoint: ProbedEndpoint): Promise<void> {
    endpoint.probedMs = this.#now();
    const seen = await this.#probe(endpoint);
    if (seen === null) return this.failed(endpoint, 'no response');
    endpoint.latencyMs = seen.latencyMs;
    endpoint.isHealthy = seen.isHealthy;
    if (endpoint.recover()) {
      this.#options.console.line(`endpoint ${endpoint.url} is available again`);
    }
    this.#endpoints = inOrder(this.#endpoints, proxyLimits.nearMs);
  }
}

/** Measures the latency of a member and checks its health. Returns null if it is unreachable. */
async function probe(endpoint: Endpoint): Promise<ProbeResult | null> {
  const ask = (path: string) => endpoint.get(path, proxyLimits.probeTimeoutMs);
  try {
    // The first request may have to open a connection.
    await ask('/version');
    const startMs = performance.now();
    await ask('/version');
    const latencyMs = performance.now() - startMs;
    // A proxy without clients must not keep a deployment awake.
    const isHealthy = await ask('/health?wake=false').then(
      ({ status }) => status === 200,
      () => false,
    );
    return { latencyMs, isHealthy };
  } catch {
    return null;
  }
}
