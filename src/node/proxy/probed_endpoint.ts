import { type Dial, Endpoint } from '../front/endpoints.ts';

/** A member, with what the proxy has observed of it. */
export class ProbedEndpoint extends Endpoint {
  /** The order among equally good members. It is random, so that proxies choose different ones. */
  readonly tieBreak: number;
  /** The latency of a short request on an open connection, or null before the first probe. */
  latencyMs: number | null = null;
  /** Whether the member reported that it is healthy. */
  isHealthy = true;
  /** When the last probe began. */
  probedMs = 0;
  #failedMs: number | null = null;

  constructor(url: string, tieBreak: number, dial?: Dial) {
    super(url, dial);
    this.tieBreak = tieBreak;
  }

  get isAvailable(): boolean {
    return this.#failedMs === null;
  }

  /** The time of the last failure, or null if the member is available. */
  get failedMs(): number | null {
    return this.#failedMs;
  }

  /** Excludes the member until it is reachable. @returns whether it was available until then */
  fail(nowMs: number): boolean {
    const isNews = this.#failedMs === null;
    this.#failedMs = nowMs;
    return isNews;
  }

  /** @returns whether the member was unavailable until then */
  recover(): boolean {
    const isNews = this.#failedMs !== null;
    this.#failedMs = null;
    return isNews;
  }
}

/** The order in which to try members: healthy ones first, and near ones before far ones. */
export function inOrder(endpoints: readonly ProbedEndpoint[], nearMs: number): ProbedEndpoint[] {
  const measured = endpoints.flatMap(({ latencyMs, isHealthy }) =>
    latencyMs === null || !isHealthy ? [] : [latencyMs],
  );
  const best = measured.length === 0 ? 0 : Math.min(...measured);
  const distance = ({ latencyMs }: ProbedEndpoint): number => {
    if (latencyMs === null || latencyMs <= 2 * best + nearMs) return 0;
    return Math.ceil(Math.log2(latencyMs / Math.max(best, 1)));
  };
  return [...endpoints].sort(
    (a, b) =>
      Number(b.isHealthy) - Number(a.isHealthy) ||
      distance(a) - distance(b) ||
      a.tieBreak - b.tieBreak,
  );
}
