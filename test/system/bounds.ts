import { execFile } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { diskBytesMax } from '../../src/shared/config/disk.ts';
import { holds } from '../sim/violation.ts';
import { MiB, type Plan } from './plan.ts';
import type { Shape } from './shapes/shape.ts';

/**
 * The resident memory of any process of the product. It includes what the allocator and the garbage
 * collector have not returned yet, so it finds leaks and whole responses, not single megabytes.
 */
const PROCESS_BYTES_MAX = 768 * MiB;

/** Y8 and Y9: files and memory stay within their bounds. */
export class Bounds {
  readonly peaks = { fileBytes: 0, processBytes: 0 };
  readonly #plan: Plan;
  readonly #shape: Shape;

  constructor(plan: Plan, shape: Shape) {
    this.#plan = plan;
    this.#shape = shape;
  }

  /** @throws Violation */
  async check(): Promise<void> {
    const { peaks } = this;
    const limit = diskBytesMax(this.#plan.quotaBytes);
    for (const [database, bytes] of databasesIn(this.#shape.dataDirectory)) {
      peaks.fileBytes = Math.max(peaks.fileBytes, bytes);
      holds(bytes <= limit, 'Y8', () => `${database} has ${bytes} bytes, the bound is ${limit}`);
    }
    const { stdout } = await promisify(execFile)('ps', ['-A', '-o', 'pgid=,rss=,comm=']);
    for (const [group, kiB, command] of stdout
      .split('\n')
      .map((line) => line.trim().split(/\s+/))) {
      if (!this.#shape.processGroups.includes(Number(group))) continue;
      const bytes = 1024 * Number(kiB);
      peaks.processBytes = Math.max(peaks.processBytes, bytes);
      holds(
        bytes <= PROCESS_BYTES_MAX,
        'Y9',
        () => `${command} has ${Math.round(bytes / MiB)} MiB`,
      );
    }
  }
}

/** The bytes of each database with its write-ahead log. */
function databasesIn(directory: string): Map<string, number> {
  const sizes = new Map<string, number>();
  try {
    for (const file of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
      const database = /^(.*\.sqlite)(-wal|-shm)?$/.exec(file)?.[1];
      if (database === undefined) continue;
      sizes.set(database, (sizes.get(database) ?? 0) + statSync(join(directory, file)).size);
    }
  } catch (error) {
    // An event has just deleted a directory.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
  return sizes;
}
