/**
 * Clients, gateways, members and replicas share these rules for reads that a copy of the state may
 * answer. No two machines compare clocks: a response states its age, and the receiver counts that
 * back from when it sent its request. freshness_headers.ts reads the headers of a request.
 */

/** The headers of a request, which are also gRPC's metadata. */
export const MAX_STALENESS = 'x-edgetcd-max-staleness';
export const MIN_REVISION = 'x-edgetcd-min-revision';
/** Its only value is `leased`. */
export const READ = 'x-edgetcd-read';
export const STALE_IF_ERROR = 'x-edgetcd-stale-if-error';

/** The headers of a response. */
export const REVISION = 'x-edgetcd-revision';
export const AGE = 'x-edgetcd-age';
export const SOURCE = 'x-edgetcd-source';
export const READ_LEASE = 'x-edgetcd-read-lease';

/** The largest bound. A user who has lost a permission may read old values for this long. */
export const STALENESS_MS_MAX = 60_000;

/** The largest age in an outage, during which no user can lose a permission. */
export const STALE_MS_MAX = 3_600_000;

/** The bound of a read that names only a floor. */
export const FLOOR_STALENESS_MS = 5_000;

/** A revision of one cluster. */
export interface ClusterRevision {
  /** In decimal, as `cluster_id` in JSON. */
  readonly clusterId: string;
  readonly revision: number;
}

/** What a read asks for instead of a read index of its own. All its conditions must hold. */
export interface Freshness {
  /** The bound on the age. */
  readonly maxStalenessMs?: number | undefined;
  /** The floor: the response has at least this revision. */
  readonly minRevision?: ClusterRevision | undefined;
  /** The keys and values must be the present ones. A copy needs a read lease for that. */
  readonly isLeased?: boolean | undefined;
  /** In an outage an isolate or a view may answer up to this age. Members ignore it. */
  readonly staleIfErrorMs?: number | undefined;
}

/** `stale`: an isolate or a view, beyond the bound. */
export type Source = 'member' | 'replica' | 'isolate' | 'stale';

/** What a copy can prove about itself. */
export interface Copy extends ClusterRevision {
  /** The copy has every write that finished more than this long before the request was sent. */
  readonly ageMs: number;
  /** The keys of this read cannot change until the age reaches this. 0: there is no read lease. */
  readonly readLeaseMs: number;
}

/** What a response states about the copy that it comes from. */
export interface Provenance extends Copy {
  readonly source: Source;
  /** How long the caller's token is still valid, if it ends. Only the gateway learns this. */
  readonly credentialMs?: number;
}

/** The age that a copy must stay below. 0: the read needs a read index of its own. */
export function boundMs(wanted: Freshness, readLeaseMs: number): number {
  const { maxStalenessMs, isLeased } = wanted;
  if (isLeased) return Math.min(readLeaseMs, maxStalenessMs ?? readLeaseMs);
  return maxStalenessMs ?? (wanted.minRevision ? FLOOR_STALENESS_MS : 0);
}

/**
 * Whether a copy may answer without a new proof. The age must be below the bound, because clocks
 * count whole milliseconds. A negative age comes from a clock that was set back.
 */
export function mayAnswer(wanted: Freshness, copy: Copy): boolean {
  const { ageMs } = copy;
  return ageMs >= 0 && ageMs < boundMs(wanted, copy.readLeaseMs) && reachesFloor(wanted, copy);
}

/** Whether a copy may answer beyond its bound, in an outage. */
export function mayStandIn(wanted: Freshness, copy: Copy): boolean {
  return copy.ageMs >= 0 && copy.ageMs < (wanted.staleIfErrorMs ?? 0) && reachesFloor(wanted, copy);
}

export function reachesFloor({ minRevision: floor }: Freshness, copy: ClusterRevision): boolean {
  return !floor || (floor.clusterId === copy.clusterId && floor.revision <= copy.revision);
}

/** `<cluster id>.<revision>` */
export function formatRevision({ clusterId, revision }: ClusterRevision): string {
  return `${clusterId}.${revision}`;
}

/** The inverse of {@link formatRevision}; null for any other text. */
export function parseRevision(text: string): ClusterRevision | null {
  const [, clusterId, revision] = /^(0|[1-9]\d{0,19})\.(\d{1,14})$/.exec(text) ?? [];
  return clusterId ? { clusterId, revision: Number(revision) } : null;
}

/** The headers of a request. */
export function freshnessHeaders(wanted: Freshness): Record<string, string> {
  const headers: Record<string, string> = {};
  if (wanted.maxStalenessMs !== undefined) headers[MAX_STALENESS] = `${wanted.maxStalenessMs}`;
  if (wanted.minRevision) headers[MIN_REVISION] = formatRevision(wanted.minRevision);
  if (wanted.isLeased) headers[READ] = 'leased';
  if (wanted.staleIfErrorMs) headers[STALE_IF_ERROR] = `${wanted.staleIfErrorMs}`;
  return headers;
}

/** The headers of a response. */
export function provenanceHeaders(provenance: Provenance): Record<string, string> {
  const { ageMs, source, readLeaseMs } = provenance;
  const headers = { [REVISION]: formatRevision(provenance), [AGE]: `${ageMs}`, [SOURCE]: source };
  return readLeaseMs > 0 ? { ...headers, [READ_LEASE]: `${readLeaseMs}` } : headers;
}

/** Reads the headers of a response. Undefined if they state nothing, as in earlier releases. */
export function provenanceOf(headers: {
  get(name: string): string | null | undefined;
}): Provenance | undefined {
  const at = parseRevision(headers.get(REVISION) ?? '');
  const ageMs = Number(headers.get(AGE) ?? Number.NaN);
  if (!at || !(ageMs >= 0)) return undefined;
  const source = headers.get(SOURCE) as Source;
  return { ...at, ageMs, source, readLeaseMs: Number(headers.get(READ_LEASE)) || 0 };
}
