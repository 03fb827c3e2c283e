import type { PlainReply } from '../api/call.ts';

/**
 * The inputs of a member's health checks. No probe rejects; a failed read returns the reason in
 * etcd's words.
 */
export interface HealthProbes {
  /** The active alarms of the cluster. */
  alarms(): readonly ('NOSPACE' | 'CORRUPT')[];
  /** What an operator must do although this member is healthy; empty if nothing. */
  notice(): string;
  /** Why the member is not ready for the downgrade that an operator has announced, or null. */
  downgradeObstacle(): string | null;
  hasLeader(): boolean;
  isLearner(): boolean;
  /** Reads one key with the deadline of any request. Returns null on success. */
  read(serializable: boolean): Promise<string | null>;
  /** Records the result of each check, for etcd_server_healthcheck. */
  checked(type: 'livez' | 'readyz', check: string, ok: boolean): void;
}

/** One check of a probe: returns null if it passes, otherwise the reason. */
type Check = (probes: HealthProbes) => Promise<string | null>;

const serializableRead: Check = (probes) => probes.read(true);
const linearizableRead: Check = (probes) => probes.read(false);
const dataCorruption: Check = async (probes) =>
  probes.alarms().includes('CORRUPT') ? 'alarm activated: CORRUPT' : null;
const nonLearner: Check = async (probes) =>
  probes.isLearner() ? 'not supported for learner' : null;

/** livez tells whether a restart would help, readyz whether the member should receive clients. */
const CHECKS: Readonly<Record<'livez' | 'readyz', Readonly<Record<string, Check>>>> = {
  livez: { serializable_read: serializableRead },
  readyz: {
    data_corruption: dataCorruption,
    serializable_read: serializableRead,
    linearizable_read: linearizableRead,
    non_learner: nonLearner,
  },
};

const TEXT = 'text/plain; charset=utf-8';

/**
 * Every path that {@link inspectHealth} serves: "/health", "/readyz", "/readyz/linearizable_read" …
 */
export const HEALTH_PATHS: readonly string[] = [
  '/health',
  ...Object.entries(CHECKS).flatMap(([type, checks]) => [
    `/${type}`,
    ...Object.keys(checks).map((check) => `/${type}/${check}`),
  ]),
];

/** Whether the path is one of the Kubernetes probes and not /health. */
export function isProbePath(path: string): boolean {
  return path.startsWith('/livez') || path.startsWith('/readyz');
}

/** Serves one of {@link HEALTH_PATHS}; null for any other path. `query` comes without "?". */
export async function inspectHealth(
  path: string,
  query: string,
  probes: HealthProbes,
): Promise<PlainReply | null> {
  if (!HEALTH_PATHS.includes(path)) return null;
  const parameters = new URLSearchParams(query);
  if (path === '/health') return healthReply(await illness(parameters, probes), probes.notice());
  const [, type, only] = path.split('/');
  return probe(type === 'livez' ? 'livez' : 'readyz', only, parameters, probes);
}

/** The response of any endpoint for a member that is unreachable or does not serve. */
export function unhealthyReply(path: string, reason: string): PlainReply {
  if (path === '/health') return healthReply(reason);
  return { status: 503, contentType: TEXT, body: `${reason}\n` };
}

/**
 * The response of /health.
 * @param reason why the member is unhealthy, or null
 * @param notice the reason in the response of a healthy member
 */
export function healthReply(reason: string | null, notice = ''): PlainReply {
  if (reason === null) {
    const body = `{"health":"true","reason":${JSON.stringify(notice)}}`;
    return { status: 200, contentType: TEXT, body };
  }
  const body = `${JSON.stringify({ health: 'false', reason })}\n`;
  return { status: 503, contentType: TEXT, body };
}

/**
 * Checks in etcd's order: alarms, then the leader, then a read as root. A serializable check
 * concerns this member alone and needs no leader.
 */
async function illness(query: URLSearchParams, probes: HealthProbes): Promise<string | null> {
  const excluded = query.getAll('exclude');
  const alarm = probes.alarms().find((name) => !excluded.includes(name));
  if (alarm !== undefined) return `ALARM ${alarm}`;
  const serializable = query.get('serializable') === 'true';
  if (!serializable && !probes.hasLeader()) return 'RAFT NO LEADER';
  const error = await probes.read(serializable);
  if (error !== null) return `RANGE ERROR:${error}`;
  // After the read, because only then has the member certainly applied the announcement.
  return probes.downgradeObstacle();
}

async function probe(
  type: 'livez' | 'readyz',
  only: string | undefined,
  query: URLSearchParams,
  probes: HealthProbes,
): Promise<PlainReply> {
  const excluded = query.getAll('exclude');
  const wanted = Object.entries(CHECKS[type]).filter(
    ([name]) => (only === undefined || name === only) && !excluded.includes(name),
  );
  const results = await Promise.all(
    wanted.map(async ([name, check]) => {
      const error = await check(probes);
      probes.checked(type, name, error === null);
      return { line: error === null ? `[+]${name} ok\n` : `[-]${name} failed: ${error}\n`, error };
    }),
  );
  const lines = results.map(({ line }) => line).join('');
  // The second newline is Go's, which ends every error with one.
  const failed = results.some(({ error }) => error !== null);
  if (failed) return { status: 503, contentType: TEXT, body: `${lines}\n` };
  return { status: 200, contentType: TEXT, body: query.has('verbose') ? `${lines}ok\n` : 'ok\n' };
}
