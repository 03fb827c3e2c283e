/** `GET /version?limits=true` tries limits of the platform, for `edgetcd doctor --thorough`. */
export const LIMITS_QUERY = 'limits=true';

/** `GET /health?storage=true` also tries whether a database can grow, as `edgetcd doctor` does. */
export const STORAGE_PARAMETER = 'storage';

/** The response of /health if none can. */
export interface StorageHealth {
  readonly health: 'false';
  readonly reason: string;
  readonly storage: 'refused';
}

/** The path of `inspect` by which an object runs a probe. No client reaches it. */
export const PROBE_PATH = '/probe';

export const PROBES = ['connections', 'depth', 'subrequests', 'rowBytes', 'clockMs'] as const;
export type Probe = (typeof PROBES)[number];

/** The query of {@link PROBE_PATH}, as JSON. */
export interface ProbeRequest {
  /** `echo` only responds. `hold` waits first, and responds with the time of its arrival. */
  readonly probe: Probe | 'echo' | 'hold';
  /** Of the row that `rowBytes` tries; by default the largest. */
  readonly bytes?: number;
  /** The names of the probes' objects begin with this one. */
  readonly cluster: string;
  /** The level of this call, with the Worker as the first. */
  readonly depth: number;
}

export interface ProbeResult {
  /** How much the platform has allowed. */
  readonly allowed: number;
  /** Its error for more; null if the probe has ended first. */
  readonly refusal: string | null;
}

/** The response to {@link LIMITS_QUERY}. Other servers ignore the query, and send their version. */
export interface ProbedLimits {
  /** Releases before 0.5.0 have no `clockMs`. */
  readonly limits: Readonly<
    Record<Exclude<Probe, 'clockMs'>, ProbeResult> & { clockMs?: ProbeResult }
  >;
}

/** Probes have objects of their own, so that they spend no limit of a member. */
export function probeObject(cluster: string, number: number): string {
  return `${cluster}/probes/${number}`;
}

/** Whether the message is the platform's for a request that has made too many calls. */
export function isOutOfSubrequests(message: string): boolean {
  return /^Too many (subrequests|API requests)/.test(message);
}
