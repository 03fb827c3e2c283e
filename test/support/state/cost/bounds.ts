import { limits } from '../../../../src/shared/config.ts';
import type { Cost, Version } from './metered_member.ts';
import { OVERDUE_KEYS, type World } from './world.ts';

const KiB = 1024;
const MiB = 1024 * KiB;

/**
 * The most that a whole request may read, over all its slices. `rows` is a multiple of the keys or
 * changes that it must look at, and `bytes` one of what it needs of them. Each pair is that
 * multiple and a constant.
 */
export const BOUNDS = {
  get: { rows: [3, 8], bytes: [1, 16 * KiB] },
  range: { rows: [3, 64], bytes: [1.5, 64 * KiB] },
  'sorted range': { rows: [3, 64], bytes: [1.5, 64 * KiB] },
  count: { rows: [2, 64], bytes: [1.5, 64 * KiB] },
  comparison: { rows: [3, 64], bytes: [1.5, 64 * KiB] },
  put: { rows: [3, 8], bytes: [1, 16 * KiB] },
  deletion: { rows: [4, 64], bytes: [3.5, 64 * KiB] },
  queue: { rows: [8, 4], bytes: [8, 1 * KiB] },
  watch: { rows: [2, 64], bytes: [2, 256 * KiB] },
  history: { rows: [4, 64], bytes: [2, 256 * KiB] },
  hash: { rows: [3, 64], bytes: [1.5, 64 * KiB] },
  snapshot: { rows: [2, 128], bytes: [1.5, 256 * KiB] },
  weighing: { rows: [3, 64], bytes: [1.5, 256 * KiB] },
  measuring: { rows: [3, 64], bytes: [1.5, 64 * KiB] },
  compaction: { rows: [4, 128], bytes: [6, 512 * KiB] },
  move: { rows: [3, 64], bytes: [4, 256 * KiB] },
  'v2 listing': { rows: [2, 64], bytes: [1.5, 64 * KiB] },
} as const satisfies Record<string, Record<'rows' | 'bytes', readonly [number, number]>>;

export type Method = keyof typeof BOUNDS;

/** No statement returns more than a page, or a single row. */
const STATEMENT_BYTES_MAX = 1.1 * MiB;

/** P6 allows an event eight slices, of which a step of upkeep must leave most to requests. */
const STEP_BYTES_MAX = 3 * limits.sliceBytes;

/** The numbers of a version in its row. */
export const VERSION_BYTES = 64;

/** What a request must look at. */
export class Work {
  rows = 0;
  bytes = 0;
  /** The versions that only history has. */
  lookups = 0;
  /** The requests that make up the work, each of which has the constants. */
  requests = 1;
  /** The deletions from before its revision that the table of tombstones has in its way. */
  oldTombstones = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** A small value is in its row, and so is a large one that the member has not moved yet. */
  see(version: Version, needsValue: boolean): void {
    const isInRow =
      version.bytes < limits.largeVersionBytes ||
      version.revision <= this.#world.member.restoredRevision;
    this.rows++;
    this.bytes += VERSION_BYTES + (needsValue || isInRow ? version.bytes : version.name.length);
  }

  lookUp(version: Version, needsValue: boolean): void {
    this.lookups++;
    this.see(version, needsValue);
  }

  bound(method: Method): Cost {
    const { rows, bytes } = BOUNDS[method];
    const { requests } = this;
    const more = [this.#forLookups(), this.#forTombstones(), this.#forShape(method)];
    const sum = (what: 'rows' | 'bytes') => more.reduce((all, each) => all + each[what], 0);
    return {
      rows: rows[0] * this.rows + rows[1] * requests + sum('rows'),
      bytes: bytes[0] * this.bytes + bytes[1] * requests + sum('bytes'),
      statementBytes: STATEMENT_BYTES_MAX,
      stepBytes: STEP_BYTES_MAX,
    };
  }

  /** A row of history for each version, but no more than three passes for each cache of them. */
  #forLookups() {
    const history = this.#historyAfter(0);
    const passes = 3 + (3 * history) / this.#world.cacheBytes;
    const bytes = Math.min(2 * this.lookups * limits.historyRowBytes, passes * history);
    return { rows: bytes / limits.historyRowBytes, bytes };
  }

  /** Either the old tombstones or the history since the revision, whichever is less. */
  #forTombstones() {
    const since = 1 + this.#historyAfter(this.#world.past) / limits.historyRowBytes;
    // Batches and pages both grow ahead of what the reader takes.
    const rows = Math.min(8 * this.oldTombstones, 512 * since * this.requests);
    return { rows, bytes: (rows / 64) * limits.historyRowBytes };
  }

  /**
   * While many keys are overdue, a read looks at the deadlines, and at its keys twice more. Each
   * counted page searches further keys, and so does a deletion after each command of expiries.
   * A page of restored rows may end with needless values.
   */
  #forShape(method: Method) {
    const { overdue, member } = this.#world.shape;
    const pageBytes = member === 'restored' ? 1.5 * limits.scanPageBytes * this.requests : 0;
    if (overdue === 'none') return { rows: 0, bytes: pageBytes };
    const deadlineRows = 32 * this.requests;
    const rounds = method === 'deletion' ? Math.ceil(OVERDUE_KEYS / limits.expiriesPerCommand) : 0;
    const searches = method === 'range' ? this.requests : rounds;
    const times = 2 + searches * Math.min(1, limits.overdueSearchKeysMax / Math.max(1, this.rows));
    const bytes = times * (this.bytes + pageBytes) + deadlineRows * limits.deadlineRowBytes;
    return { rows: 2 * times * this.rows + deadlineRows, bytes: bytes + pageBytes };
  }

  #historyAfter(revision: number): number {
    const all = new Work(this.#world);
    for (const each of this.#world.member.versions)
      if (each.revision > revision) all.see(each, false);
    return all.bytes;
  }
}
