import type { BackupHealth } from '../api/backup/backup_health.ts';
import type { HostLocation } from '../api/placement/location.ts';
import type { MemberHint } from '../api/placement/member_hint.ts';
import { billedUnits, billing, prices, usageLimits } from '../config/prices.ts';
import type { Activity } from './activity.ts';
import type { MemberRelease } from './releases.ts';

/** The events that come to an object, by the label `kind` of edgetcd_requests_total. */
export const EVENTS = [
  'call',
  'stream',
  'stream_frame',
  'raft',
  'raft_frame',
  'inspect',
  'usage',
  'alarm',
] as const;

/** What a member counts of the things that the platform bills. */
export const COUNTS = [
  ...EVENTS,
  'joinedRequests',
  'rowsRead',
  'rowsWritten',
  'activeSeconds',
  'byteSeconds',
  'logBytes',
  'bucketRequests',
] as const;
export type Counts = Record<(typeof COUNTS)[number], number>;

/** A quantity of each thing that has a price, in the units of {@link prices}. */
export type Kind = keyof typeof prices;
export type Usage = Readonly<Record<Kind, number>>;
export const KINDS = Object.keys(prices) as readonly Kind[];

/** The time that a projection stands for. */
export interface Measured {
  /** The last hour, which begins with a whole part, and so is up to one part longer. */
  readonly windowSeconds: number;
  /** How much of that the object has metered. The projection counts the time before as idle. */
  readonly seconds: number;
}

/** What one member reports for the bill of its deployment. */
export interface MemberUsage {
  /** The usage of this month so far. An earlier release knows fewer kinds. */
  readonly month: Usage;
  /** The usage of a month like the last hour. */
  readonly projection: Usage;
  /** Absent in earlier releases. */
  readonly measured?: Measured | undefined;
  /** The current members, if they differ from the founders of the cluster. */
  readonly members: readonly MemberHint[] | null;
  /** Absent in earlier releases. */
  readonly activity?: Activity;
  /** The member has no room for its leader's snapshot. Absent in earlier releases. */
  readonly refusesSnapshot?: boolean;
  /** Absent without a bucket. */
  readonly backups?: BackupHealth | undefined;
  /** Absent in earlier releases. */
  readonly release?: MemberRelease;
  /** Where the replicas are that have followed this member. */
  readonly replicas?: readonly HostLocation[];
}

/** What one replica reports. */
export interface ReplicaUsage extends Pick<MemberUsage, 'month' | 'projection' | 'measured'> {
  readonly isAwake: boolean;
  /** Both null while its state is not in memory. */
  readonly ageMs: number | null;
  readonly revision: number | null;
  readonly sockets: number;
}

export function noCounts(): Counts {
  return Object.fromEntries(COUNTS.map((name) => [name, 0])) as Counts;
}

export function usageOf(counts: Counts): Usage {
  const fromClients = counts.call + counts.stream + counts.inspect;
  const others = counts.raft + counts.usage + counts.alarm;
  const messages = counts.stream_frame + counts.raft_frame;
  const { socketMessagesPerRequest, objectGigabytes, monthSeconds } = billing;
  return {
    worker: fromClients + counts.joinedRequests,
    requests: fromClients + others + messages / socketMessagesPerRequest,
    duration: counts.activeSeconds * objectGigabytes,
    rows_read: counts.rowsRead,
    rows_written: counts.rowsWritten,
    storage: counts.byteSeconds / 1e9 / monthSeconds,
    logs: counts.logBytes / 1e9,
    backups: counts.bucketRequests,
  };
}

/** The price of one kind of usage, in dollars. */
export function costOf(kind: Kind, quantity: number): number {
  return quantity * prices[kind].dollars;
}

/** The price of what exceeds the amount that the plan includes for the account. */
export function costBeyondIncluded(kind: Kind, quantity: number): number {
  const excess = Math.max(0, quantity - prices[kind].included);
  const unit = billedUnits[kind];
  return costOf(kind, unit === undefined ? excess : Math.ceil(excess / unit) * unit);
}

/** The price of everything that was counted. */
export function totalCost(counts: Counts): number {
  return dollarsOf(usageOf(counts));
}

/** Whether a client has used the member. */
export function isUse({ call, stream, stream_frame }: Readonly<Counts>): boolean {
  return call + stream + stream_frame > 0;
}

export function dollarsOf(usage: Usage): number {
  return KINDS.reduce((sum, kind) => sum + costOf(kind, usage[kind]), 0);
}

/** The saved form of a {@link UsageHistory}. */
interface Saved {
  readonly atMs: number;
  readonly storedBytes: number;
  readonly month: Partial<Counts>;
  readonly members: readonly MemberHint[] | null;
  /** Absent in rows of earlier releases. */
  readonly usedMs?: number | null;
  /** When the history began. Earlier releases ignore it, and drop it when they save. */
  readonly sinceMs?: number;
  readonly replicas?: readonly HostLocation[];
  /** Counts of the last hour, by the number of the part since 1970. */
  readonly parts: Readonly<Record<string, Partial<Counts>>>;
}

const { partMs, partsPerHour } = usageLimits;
/** A clock that goes back further was wrong before. */
const CLOCK_STEP_MS = 3_600_000;

/**
 * What a member has used in this month (UTC) and in the last hour. It has no timer: whatever was
 * counted belongs to the time at which it is added. Storage is used at any time, also while no
 * instance of the member exists.
 */
export class UsageHistory {
  /** See {@link MemberUsage}: a scrape learns them also from a member that sleeps. */
  members: readonly MemberHint[] | null = null;
  replicas: readonly HostLocation[] = [];
  /** When a client last used the member; null if that is unknown. */
  usedMs: number | null;
  #sinceMs: number;
  #atMs: number;
  #storedBytes = 0;
  #month = noCounts();
  #parts = new Map<number, Counts>();

  /** @param text what {@link encode} returned, or null for a new history */
  constructor(text: string | null, wallMs: number) {
    const saved = parse(text);
    this.#atMs = saved?.atMs ?? wallMs;
    this.#sinceMs = saved === null ? wallMs : startOf(saved);
    this.usedMs = saved?.usedMs ?? null;
    if (saved === null) return;
    this.members = saved.members;
    this.replicas = saved.replicas ?? [];
    this.#storedBytes = saved.storedBytes;
    Object.assign(this.#month, saved.month);
    for (const [part, counts] of Object.entries(saved.parts)) {
      this.#parts.set(Number(part), { ...noCounts(), ...counts });
    }
  }

  /** The counts since the month began. They never decrease within it. */
  get month(): Readonly<Counts> {
    return this.#month;
  }

  /** Adds what was counted since the last call. @param storedBytes the size of the database */
  add(counted: Readonly<Counts>, storedBytes: number, wallMs: number): void {
    this.#advance(wallMs);
    this.#storedBytes = storedBytes;
    if (isUse(counted)) this.usedMs = this.#atMs;
    const part = Math.floor(this.#atMs / partMs);
    const recent = this.#parts.get(part) ?? noCounts();
    this.#parts.set(part, recent);
    for (const name of COUNTS) {
      this.#month[name] += counted[name];
      recent[name] += counted[name];
    }
  }

  get measured(): Measured {
    const windowMs = partsPerHour * partMs + (this.#atMs % partMs);
    const ms = Math.min(windowMs, this.#atMs - this.#sinceMs);
    return { windowSeconds: windowMs / 1000, seconds: ms / 1000 };
  }

  /**
   * What a month like the last hour would use, with the storage of now.
   * @param unsaved what was counted after the last {@link add}
   */
  projection(unsaved: Readonly<Counts> = noCounts()): Usage {
    const hour = { ...unsaved };
    for (const counts of this.#parts.values()) {
      for (const name of COUNTS) hour[name] += counts[name];
    }
    // A young member counts as idle before its start, so that the projections of members, replicas
    // and named clusters of any age add up. `measured` tells how young it is.
    const months = billing.monthSeconds / this.measured.windowSeconds;
    for (const name of COUNTS) hour[name] *= months;
    hour.byteSeconds = this.#storedBytes * billing.monthSeconds;
    return usageOf(hour);
  }

  encode(): string {
    const saved: Saved = {
      atMs: this.#atMs,
      storedBytes: this.#storedBytes,
      month: this.#month,
      members: this.members,
      usedMs: this.usedMs,
      sinceMs: this.#sinceMs,
      ...(this.replicas.length > 0 && { replicas: this.replicas }),
      parts: Object.fromEntries([...this.#parts].map(([part, counts]) => [part, used(counts)])),
    };
    return JSON.stringify(saved);
  }

  /** Moves on to this time: begins a new month, and forgets what is older than an hour. */
  #advance(wallMs: number): void {
    const wasWrong = this.#atMs - wallMs > CLOCK_STEP_MS;
    const nowMs = wasWrong ? wallMs : Math.max(wallMs, this.#atMs);
    const monthMs = startOfMonth(nowMs);
    if (monthMs !== startOfMonth(this.#atMs)) this.#month = noCounts();
    const storedMs = Math.max(0, nowMs - Math.max(monthMs, this.#atMs));
    this.#month.byteSeconds += (this.#storedBytes * storedMs) / 1000;
    this.#atMs = nowMs;
    this.#sinceMs = Math.min(this.#sinceMs, nowMs);
    const last = Math.floor(nowMs / partMs);
    for (const part of this.#parts.keys()) {
      if (part < last - partsPerHour || part > last) this.#parts.delete(part);
    }
  }
}

/** The row of an earlier release vouches only for the time since its oldest part. */
function startOf({ sinceMs, atMs, parts }: Saved): number {
  return sinceMs ?? Math.min(atMs, ...Object.keys(parts).map((part) => Number(part) * partMs));
}

function startOfMonth(ms: number): number {
  const date = new Date(ms);
  return Date.UTC(date.getUTCFullYear(), date.getUTCMonth());
}

/** The counts that are not zero. */
function used(counts: Counts): Partial<Counts> {
  return Object.fromEntries(Object.entries(counts).filter(([, count]) => count !== 0));
}

/** A text that cannot be read begins a new history: a member must not fail because of its bill. */
function parse(text: string | null): Saved | null {
  try {
    return text === null ? null : (JSON.parse(text) as Saved);
  } catch {
    return null;
  }
}
