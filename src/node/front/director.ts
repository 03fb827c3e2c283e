import { proxyLimits } from '../../config/proxy.ts';
import type { Console } from '../common/console.ts';
import { Endpoint, inOrder } from './endpoint.ts';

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
  /** 0 for no timeout. */
  readonly writeTimeoutMs: number;
  readonly console: Pick<Console, 'line' | 'warning'>;
  readonly probe?: (url: string) => Promise<ProbeResult | null>;
  readonly nowMs?: () => number;
}

/**
 * Tracks the members and the order in which to try them. A member that fails is excluded until the
 * failure wait is over and it responds again.
 */
export class Director {
  readonly #options: DirectorOptions;
  readonly #probe: (url: string) => Promise<ProbeResult | null>;
  readonly #now: () => number;
  #endpoints: readonly Endpoint[] = [];
  #refreshedMs = Number.NEGATIVE_INFINITY;
  #refreshing: Promise<void> | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: DirectorOptions) {
    this.#options = options;
    this.#probe = options.probe ?? probe;
    this.#now = options.nowMs ?? (() => performance.now());
  }

  /** The members to try, in order. */
  get available(): readonly Endpoint[] {
    return this.#endpoints.filter(({ isAvailable }) => isAvailable);
  }

  /** Starts the search for members. Resolves after the first attempt, even if it finds none. */
  async start(): Promise<void> {
    await this.refresh();
    this.#timer = setInterval(() => this.tick(), proxyLimits.tickMs);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** The member was unreachable, or its connection broke during a request. */
  failed(endpoint: Endpoint, reason: string): void {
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

  /** Starts the searches and probes that are due, and ends requests that are stuck. */
  tick(): void {
    const nowMs = this.#now();
    const isLost = this.available.length === 0;
    const { refreshIntervalMs, failureWaitMs, writeTimeoutMs } = this.#options;
    const { searchIntervalMs } = proxyLimits;
    const intervalMs = isLost ? Math.min(searchIntervalMs, refreshIntervalMs) : refreshIntervalMs;
    if (nowMs - this.#refreshedMs >= intervalMs) void this.refresh();
    for (const endpoint of this.#endpoints) {
      const [oldest] = endpoint.inFlight;
      for (const attempt of endpoint.inFlight) {
        if (attempt.isStuck(nowMs, writeTimeoutMs)) attempt.end('i/o timeout');
      }
      const waitsMs = endpoint.failedMs ?? oldest?.startedMs ?? nowMs;
      const isDue = nowMs - Math.max(waitsMs, endpoint.probedMs) >= failureWaitMs;
      if (isDue && (endpoint.failedMs !== null || oldest !== undefined))
        void this.#probeEndpoint(endpoint);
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
    this.#endpoints = urls.map((url) => known.get(url) ?? new Endpoint(url, Math.random()));
  }

  async #probeEndpoint(endpoint: Endpoint): Promise<void> {
    endpoint.probedMs = this.#now();
    const seen = await this.#probe(endpoint.url);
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
async function probe(url: string): Promise<ProbeResult | null> {
  try {
    // The first request may have to open a connection.
    await ask(`${url}/version`);
    const startMs = performance.now();
    await ask(`${url}/version`);
    const latencyMs = performance.now() - startMs;
    // A proxy without clients must not keep a deployment awake.
    const isHealthy = await ask(`${url}/health?wake=false`).then(
      (status) => status === 200,
      () => false,
    );
    return { latencyMs, isHealthy };
  } catch {
    return null;
  }
}

async function ask(url: string): Promise<number> {
  const signal = AbortSignal.timeout(proxyLimits.probeTimeoutMs);
  const response = await fetch(url, { redirect: 'manual', signal });
  await response.arrayBuffer();
  return response.status;
}
