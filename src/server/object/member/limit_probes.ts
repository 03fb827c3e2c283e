import type { PlainReply } from '../../../shared/api/call.ts';
import {
  PROBE_PATH,
  type ProbeRequest,
  type ProbeResult,
  probeObject,
} from '../../../shared/api/limit_probes.ts';
import { objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { platformLimits } from '../../../shared/config/platform.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { Timers } from '../../member/platform/timers.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { jurisdictionOf } from '../clusters/cluster_variables.ts';

/** Enough to tell a higher limit from the assumed one. */
const DEPTH_TRIED = 2 * platformLimits.depthMax;
/** Each call is billed, so the probe does not go on to the limit of the paid plan. */
const CALLS_TRIED = platformLimits.subrequestsMax.free + 1;
const CALLS_AT_ONCE = 50;
/** Far longer than calls take to arrive that were sent together. */
const HOLD_MS = 2_000;
/** So many readings take some tens of milliseconds. */
const CLOCK_READINGS = 20_000;

/** The key counts towards the size of a row. */
const KEY_BYTES = 8;

/** Tries one limit of the platform, in an object that is no member and keeps nothing. */
export async function serveProbe(
  query: string,
  storage: DurableObjectStorage,
  bindings: MemberBindings,
): Promise<PlainReply> {
  const request = JSON.parse(query) as ProbeRequest;
  const depth = request.depth + 1;
  const objects = objectsIn(bindings.MEMBER, jurisdictionOf(bindings));
  // Two objects call each other in turn, as a replica and its parent do.
  const next = probeObject(request.cluster, 1 + (depth % 2));
  const call = async <T = ProbeResult>(probe: ProbeRequest['probe']): Promise<T> => {
    const own = JSON.stringify({ ...request, probe, depth });
    return JSON.parse((await objects.getByName(next).inspect(PROBE_PATH, own)).body);
  };
  const echo = async () => ({ allowed: request.depth, refusal: null });
  const probes: Record<ProbeRequest['probe'], () => Promise<ProbeResult | number>> = {
    echo,
    hold,
    connections: () => tryAtOnce(() => call<number>('hold')).catch(refusedAfter(0)),
    depth: () => (depth > DEPTH_TRIED ? echo() : call('depth').catch(refusedAfter(request.depth))),
    subrequests: () => tryCalls(() => call('echo')),
    clockMs: () => tryClock(storage),
    rowBytes: () => tryRow(storage, request.bytes).catch(refusedAfter(0)),
  };
  const body = JSON.stringify(await probes[request.probe]());
  return { status: 200, contentType: 'application/json', body };
}

function refusedAfter(allowed: number): (error: unknown) => ProbeResult {
  return (error) => ({ allowed, refusal: messageOf(error) });
}

async function hold(): Promise<number> {
  const arrivedMs = Date.now();
  await sleep(HOLD_MS);
  return arrivedMs;
}

function sleep(ms: number): Promise<void> {
  return new Timers(Date.now, { begin() {}, end() {} }).sleep(ms);
}

/** How far SQLite's clock advances inside a timer, where the platform holds the object's. */
async function tryClock({ sql }: DurableObjectStorage): Promise<ProbeResult> {
  const read = () => Number([...sql.exec("SELECT unixepoch('subsec')").raw()][0]?.[0]);
  await sleep(1);
  const start = read();
  let allowed = 0;
  for (let i = 0; i < CLOCK_READINGS && allowed === 0; i++) allowed = read() - start;
  return { allowed: Math.round(1_000 * allowed), refusal: null };
}

/** The platform would not refuse a call beyond its limit, but keep it until another has ended. */
async function tryAtOnce(call: () => Promise<number>): Promise<ProbeResult> {
  const length = 2 * platformLimits.connectionsMax;
  const arrivalsMs = await Promise.all(Array.from({ length }, call));
  const firstEndMs = Math.min(...arrivalsMs) + HOLD_MS;
  return { allowed: arrivalsMs.filter((atMs) => atMs < firstEndMs).length, refusal: null };
}

async function tryCalls(call: () => Promise<unknown>): Promise<ProbeResult> {
  let allowed = 0;
  while (allowed < CALLS_TRIED) {
    const length = Math.min(CALLS_AT_ONCE, CALLS_TRIED - allowed);
    const results = await Promise.allSettled(Array.from({ length }, call));
    const refused = results.filter((result) => result.status === 'rejected');
    allowed += length - refused.length;
    if (refused[0]) return refusedAfter(allowed)(refused[0].reason);
  }
  return { allowed, refusal: null };
}

async function tryRow(
  storage: DurableObjectStorage,
  allowed: number = platformLimits.rowBytesMax,
): Promise<ProbeResult> {
  try {
    storage.sql.exec('CREATE TABLE IF NOT EXISTS probe_row (at INTEGER PRIMARY KEY, value BLOB)');
    const value = new ArrayBuffer(allowed - KEY_BYTES);
    storage.sql.exec('INSERT OR REPLACE INTO probe_row VALUES (?, ?)', 0, value);
    await storage.sync();
    return { allowed, refusal: null };
  } finally {
    await storage.deleteAll();
  }
}
