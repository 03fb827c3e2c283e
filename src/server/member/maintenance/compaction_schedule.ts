import type { AutoCompactionPlan } from '../../settings/auto_compaction_plan.ts';

const HOUR_MS = 3_600_000;
const REVISION_MODE_INTERVAL_MS = 5 * 60_000;
/** As in etcd, which samples the revision ten times in a window of at most an hour. */
const SAMPLES_PER_WINDOW = 10;

/** etcd's rules for when to compact and to which revision, as a function of time and revisions. */
export interface CompactionSchedule {
  /** When the next sample is due. More frequent ones would shorten the retention. */
  readonly nextSampleMs: number;
  /**
   * Takes a sample. Returns the revision to compact, or null. Followers sample as well, so that a
   * new leader knows the earlier revisions.
   */
  sample(nowMs: number, revision: number, leading: boolean): number | null;
  /** The revision that was due is compacted. */
  compacted(nowMs: number, revision: number): void;
  /** When the next compaction is due if the revision stays; null if there will be none. */
  dueMs(revision: number): number | null;
  /** The store had this revision before the next sample was due, so missed samples get it. */
  reached?(revision: number): void;
  /** The state for the next instance, with times as ages. */
  saved(nowMs: number): SavedSchedule;
}

export interface SavedSchedule {
  readonly lastRevision: number;
  readonly asleepAt?: number | null;
  readonly samples?: readonly number[];
  readonly sampleAgeMs?: number;
  readonly compactionAgeMs?: number;
  readonly waitMs?: number;
  readonly untilCheckMs?: number;
}

export function compactionSchedule(
  plan: AutoCompactionPlan,
  nowMs: number,
  revision: number,
  saved: SavedSchedule | null = null,
): CompactionSchedule {
  return plan.mode === 'periodic'
    ? new PeriodicSchedule(plan.retentionMs, nowMs, revision, saved)
    : new RevisionSchedule(plan.retention, nowMs, saved);
}

/**
 * Keeps the versions of the last `retentionMs`. It samples the revision ten times an hour (or ten
 * times in a shorter retention), and compacts to the oldest sample of the retention once an hour
 * (or once in a shorter retention).
 */
class PeriodicSchedule implements CompactionSchedule {
  readonly #intervalMs: number;
  readonly #windowMs: number;
  readonly #samplesMax: number;
  #samples: readonly number[];
  #lastSampleMs: number;
  /** The revision at which the cluster fell asleep after the last sample. */
  #asleepAt: number | null = null;
  #waitMs: number;
  #lastMs: number;
  #lastRevision: number;

  constructor(retentionMs: number, nowMs: number, revision: number, saved: SavedSchedule | null) {
    this.#windowMs = Math.min(retentionMs, HOUR_MS);
    this.#intervalMs = this.#windowMs / SAMPLES_PER_WINDOW;
    this.#samplesMax = Math.floor(retentionMs / this.#intervalMs) + 1;
    this.#samples = (saved?.samples ?? [revision]).slice(-this.#samplesMax);
    this.#lastSampleMs = nowMs - (saved?.sampleAgeMs ?? 0);
    // The first compaction waits for the whole retention.
    this.#waitMs = saved?.waitMs ?? retentionMs;
    this.#lastMs = nowMs - (saved?.compactionAgeMs ?? 0);
    this.#lastRevision = saved?.lastRevision ?? 0;
    this.#asleepAt = saved?.asleepAt ?? null;
  }

  get nextSampleMs(): number {
    return this.#lastSampleMs + this.#intervalMs;
  }

  sample(nowMs: number, revision: number, leading: boolean): number | null {
    this.#catchUp(nowMs);
    const [oldest = 0] = this.#samples;
    this.#samples = [...this.#samples, revision].slice(-this.#samplesMax);
    if (!leading || !this.#isDue(nowMs, oldest)) return null;
    this.#waitMs = this.#windowMs;
    return oldest;
  }

  compacted(nowMs: number, revision: number): void {
    this.#lastMs = nowMs;
    this.#lastRevision = revision;
  }

  dueMs(revision: number): number | null {
    const unused = this.#samplesMax - this.#samples.length;
    for (let count = 1; count <= this.#samplesMax + 1; count++) {
      const atMs = this.#lastSampleMs + count * this.#intervalMs;
      // Each sample of the sleep displaces an earlier one, once the list is full.
      const oldest = this.#samples[Math.max(0, count - 1 - unused)] ?? revision;
      if (this.#isDue(atMs, oldest)) return atMs;
    }
    return null;
  }

  reached(revision: number): void {
    this.#asleepAt = revision;
  }

  saved(nowMs: number): SavedSchedule {
    return {
      lastRevision: this.#lastRevision,
      asleepAt: this.#asleepAt,
      samples: this.#samples,
      sampleAgeMs: nowMs - this.#lastSampleMs,
      compactionAgeMs: nowMs - this.#lastMs,
      waitMs: this.#waitMs,
    };
  }

  #isDue(nowMs: number, oldest: number): boolean {
    return nowMs - this.#lastMs >= this.#waitMs && oldest !== this.#lastRevision;
  }

  /** A sleeping cluster takes no samples, but its revision does not change either. */
  #catchUp(nowMs: number): void {
    const missed = Math.floor((nowMs - this.#lastSampleMs) / this.#intervalMs) - 1;
    this.#lastSampleMs = nowMs;
    const last = this.#asleepAt ?? this.#samples.at(-1);
    this.#asleepAt = null;
    if (missed <= 0 || last === undefined) return;
    const repeated = new Array<number>(Math.min(missed, this.#samplesMax)).fill(last);
    this.#samples = [...this.#samples, ...repeated].slice(-this.#samplesMax);
  }
}

/** Keeps the last `retention` revisions, and checks every five minutes. */
class RevisionSchedule implements CompactionSchedule {
  nextSampleMs: number;
  readonly #retention: number;
  #lastRevision: number;

  constructor(retention: number, nowMs: number, saved: SavedSchedule | null) {
    this.nextSampleMs = nowMs + (saved?.untilCheckMs ?? REVISION_MODE_INTERVAL_MS);
    this.#retention = retention;
    this.#lastRevision = saved?.lastRevision ?? 0;
  }

  sample(nowMs: number, revision: number, leading: boolean): number | null {
    this.nextSampleMs = nowMs + REVISION_MODE_INTERVAL_MS;
    return leading ? this.#due(revision) : null;
  }

  compacted(_nowMs: number, revision: number): void {
    this.#lastRevision = revision;
  }

  dueMs(revision: number): number | null {
    return this.#due(revision) === null ? null : this.nextSampleMs;
  }

  saved(nowMs: number): SavedSchedule {
    return { lastRevision: this.#lastRevision, untilCheckMs: this.nextSampleMs - nowMs };
  }

  #due(revision: number): number | null {
    const due = revision - this.#retention;
    return due > 0 && due !== this.#lastRevision ? due : null;
  }
}
