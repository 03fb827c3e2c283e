import {
  isOutOfSubrequests,
  LIMITS_QUERY,
  type ProbedLimits,
  STORAGE_PARAMETER,
  type StorageHealth,
} from '../../shared/api/limit_probes.ts';
import { platformLimits } from '../../shared/config/platform.ts';
import { sizeText } from '../client/go_text.ts';
import type { Task } from '../task.ts';
import type { Report } from './report.ts';

/** The probes make a thousand calls between objects. */
const PROBES_MS = 60_000;

/** Reports a platform that stores nothing more. It needs no login, which would be a write. */
export async function checkStorage({ target, timeoutMs }: Task, report: Report): Promise<void> {
  const url = `${target.urls[0]}/health?serializable=true&${STORAGE_PARAMETER}=true`;
  const health: Partial<StorageHealth> | null = await target
    .fetch(url, { signal: AbortSignal.timeout(timeoutMs) })
    .then(async (response) => JSON.parse(await response.text()))
    // The next check reports a server that does not respond.
    .catch(() => null);
  if (health?.storage === 'refused') report.line('FAIL', `${health.reason}`);
}

/** Lets the deployment try concurrent calls, their depth, their number, a row, and a clock. */
export async function checkLimits(task: Task, report: Report): Promise<void> {
  const token = await task.target.token();
  const headers = token === null ? {} : { authorization: `Bearer ${token}` };
  const init = { headers, signal: AbortSignal.timeout(PROBES_MS) };
  const { limits, message }: Partial<ProbedLimits> & { message?: string } = await task.target
    .fetch(`${task.target.urls[0]}/version?${LIMITS_QUERY}`, init)
    .then(async (response) => JSON.parse(await response.text()))
    .catch((error: Error) => error);
  if (limits !== undefined) {
    for (const line of describeLimits(limits)) report.line(...line);
  } else {
    const reason = message ?? 'this server has no probes for them';
    report.line('note', `the limits of the platform were not tried: ${reason}`);
  }
}

/** Compares the results with what edgetcd assumes. */
export function describeLimits({
  connections,
  depth,
  subrequests,
  rowBytes,
  clockMs,
}: ProbedLimits['limits']): Parameters<Report['line']>[] {
  const { connectionsMax, depthMax, subrequestsMax, rowBytesMax } = platformLimits;
  const found = ({ allowed, refusal }: typeof depth, unit: string) =>
    refusal === null ? `${allowed} ${unit} or more` : `${allowed} ${unit}, then "${refusal}"`;
  const chain = `a chain of calls may have ${found(depth, 'levels')}`;
  const calls = `a request may make ${found(subrequests, 'calls')}`;
  const isKnown =
    subrequests.refusal === null ||
    (subrequests.allowed >= subrequestsMax.free && isOutOfSubrequests(subrequests.refusal));
  const row = `a row of ${sizeText(rowBytesMax)}`;
  const atOnce = `an object has had ${connections.allowed} calls open at once`;
  const lines: Parameters<Report['line']>[] = [
    connections.allowed > connectionsMax
      ? ['note', `${atOnce}; a Worker's limit of ${connectionsMax} connections was not tried`]
      : ['note', `${atOnce}; edgetcd assumes no limit, so many replicas may lag`],
    depth.allowed >= depthMax
      ? ['ok', chain]
      : ['note', `${chain}; edgetcd assumes ${depthMax}, so replicas may lag`],
    isKnown
      ? ['ok', calls]
      : ['note', `${calls}; edgetcd assumes "Too many subrequests" after ${subrequestsMax.free}`],
    rowBytes.refusal === null
      ? ['ok', `${row} is stored`]
      : ['FAIL', `${row} is refused, so large values may fail: ${rowBytes.refusal}`],
  ];
  if (clockMs === undefined) return lines;
  const held =
    'long reads and deletions then delay heartbeats, and leases may end early after them';
  return [
    ...lines,
    clockMs.allowed > 0
      ? ['ok', "SQLite's clock runs while code runs"]
      : ['note', `SQLite's clock stands still while code runs; edgetcd assumes not: ${held}`],
  ];
}
