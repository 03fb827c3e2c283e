import { onTestFinished } from 'vitest';
import type { Etcd, EtcdError, PutBuilder } from '../../../src/client/index.ts';
import { SnapshotStream } from '../../../src/shared/api/backup/snapshot_stream.ts';
import { assert } from '../../../src/shared/lib/assert.ts';
import { intBetween, type Prng } from '../../../src/shared/lib/prng.ts';
import type { Database } from '../../../src/testing/sql/database.ts';
import { pick } from '../../sim/random.ts';
import { allowErrors } from '../error_logs.ts';
import { budgetCheck } from '../event_budget.ts';
import { installed } from '../state/single.ts';
import { OPERATOR_TOKEN, type Release, Site } from './site.ts';

/** The Free plan, with a thousandth of its gigabyte and steps of work to match. */
export const SMALL_PLAN = {
  freePlanQuotaBytes: 600_000,
  freePlanPeersQuotaBytes: 350_000,
  probeFromBytes: 800_000,
  probeToBytes: 1_600_000,
  probeRoomBytes: 80_000,
  probeBytes: 120_000,
  reserveFromBytes: 100_000,
  reserveBytes: 80_000,
  reserveRowBytes: 8_000,
  logSegmentRows: 8,
  historyRowBytes: 2_000,
  largeValuesWriteBytes: 8_000,
  overlayRowsMax: 32,
  scratchBytesMax: 50_000,
  snapshotChunkBytes: 4_000,
  expiriesPerCommand: 16,
  expiriesPerSlice: 16,
  sliceRows: 128,
  sliceObjects: 1_024,
  scanPageRowsMax: 16,
};

const SMALL_HEADROOM = {
  headroomBytes: 100_000,
  headroomShareMax: 1 / 4,
  appendBytesMax: 4_000,
  inflightBytesMax: 16_000,
  probeBytes: 200_000,
  // As on the Free plan, the smallest database is still above it when it has left its headroom.
  probeFromBytes: 650_000,
  deletionHeadroomBytes: 40_000,
  fullSegmentBytes: 8_000,
  fullKeptBytes: 4_000,
};

/** The words of workerd and of Cloudflare, and some that say nothing. */
const TEXTS = [
  'database or disk is full: SQLITE_FULL',
  'Exceeded the maximum database size.',
  'internal error; reference = 4f1k',
];

const META_ROW_BYTES = 40;
const ROOT = { username: 'root', password: 'secret' };

/** How a database refuses rows. */
export interface Refusal {
  readonly text: string;
  /** No statement fails. The writes of the event are lost, and its instance ends. */
  readonly isAtCommit: boolean;
  /** How much of the limit a member may have less than the others. */
  readonly spread: number;
}

/** As local workerd does. */
export const LOCAL: Refusal = { text: TEXTS[0] as string, isAtCommit: false, spread: 0 };

export function drawRefusal(prng: Prng): Refusal {
  return { text: pick(prng, TEXTS), isAtCommit: prng.next() < 0.5, spread: 0.15 };
}

export function refuseAs(database: Database, { text, isAtCommit }: Refusal): void {
  const [exec, transaction] = [database.exec.bind(database), database.transaction.bind(database)];
  let isInside = false;
  const committed = <T>(work: () => T): T => {
    if (!isAtCommit || isInside) return work();
    const { bytesMax, databaseSize } = database;
    database.bytesMax = Number.MAX_SAFE_INTEGER;
    isInside = true;
    try {
      return work();
    } finally {
      database.bytesMax = bytesMax;
      isInside = false;
      if (database.databaseSize > Math.max(bytesMax, databaseSize)) database.fail();
    }
  };
  database.transaction = (body) => committed(() => transaction(body));
  database.exec = (...statement) => {
    // SQLite gives a table whole pages, and that of meta has room for this row.
    if (statement[1] === 'probeFailures' && statement[0].startsWith('INSERT')) {
      database.bytesMax = Math.max(database.bytesMax, database.databaseSize + META_ROW_BYTES);
    }
    try {
      return committed(() => exec(...statement));
    } catch (error) {
      throw String(error).includes('SQLITE_FULL') ? new Error(text) : error;
    }
  };
}

/** A deployment with a root password, whose databases have limits that the seed draws. */
export class SmallPlan {
  readonly site: Site;
  readonly etcd: Etcd;
  readonly databases;
  /** The acknowledged keys. */
  readonly keys: string[] = [];
  readonly #prng: Prng;

  constructor(release: Release, prng: Prng, members = 1, variables = {}, refusal = LOCAL) {
    const bytesMax = 1_000 * intBetween(prng, 1_000, 1_500);
    const usual = budgetCheck.limits;
    budgetCheck.limits = { ...SMALL_PLAN, ...SMALL_HEADROOM, freePlanBytes: bytesMax };
    // A member learns the limit by failing at it.
    allowErrors(new RegExp(`${refusal.text}|the instance of this member has ended`));
    this.#prng = prng;
    this.site = new Site(release, members, {
      ETCD_ROOT_PASSWORD: 'secret',
      ETCD_AUTH_TOKEN_TTL: '864000',
      EDGETCD_FEATURE_DELAY: '0',
      ...variables,
    });
    this.etcd = this.site.client({ auth: ROOT });
    this.databases = Array.from(
      { length: members },
      (_, i) => this.site.object(`m${i + 1}`).database,
    );
    for (const database of this.databases) {
      database.bytesMax = bytesMax;
      // The same as a database that is larger than the others.
      if (refusal.spread > 0) database.bytesMax -= bytesMax * refusal.spread * prng.next();
      refuseAs(database, refusal);
    }
    onTestFinished(async () => {
      await this.site[Symbol.asyncDispose]();
      budgetCheck.limits = usual;
    });
  }

  /** A client whose calls all go to this member. */
  clientAt(name: string): Etcd {
    const fetch: typeof this.site.binding.fetch = (input, init) => {
      const request = new Request(input, init);
      request.headers.set('x-etcd-endpoint', name);
      return this.site.binding.fetch(request);
    };
    return this.site.client({ auth: ROOT, binding: { fetch }, transport: 'fetch' });
  }

  /** How many instances the limit has ended. */
  get failures(): number {
    return this.databases.reduce((sum, { failures }) => sum + failures, 0);
  }

  /** Writes so many random keys, or until the cluster has no space. @returns its advice */
  async fill(
    prefix: string,
    shape = (put: PutBuilder) => put,
    valueBytes = 0,
    keyCount = Number.POSITIVE_INFINITY,
  ): Promise<string> {
    const { etcd } = this;
    const keyBytes = intBetween(this.#prng, 200, 400);
    await this.persist(() => etcd.put('other', 'stays'));
    for (let known = this.failures; this.keys.length < keyCount; ) {
      // A probe takes seconds, in which a real client writes only a tiny share of a database.
      if (known < this.failures) await this.site.clock.advance(6_000);
      known = this.failures;
      const keys = Array.from({ length: 8 }, () =>
        `${prefix}${this.#prng.next()}`.padEnd(keyBytes, 'x'),
      );
      const puts = keys.map((key) => shape(etcd.put(key).value('v'.repeat(valueBytes))));
      try {
        await this.persist(() =>
          etcd
            .txn()
            .then(...puts)
            .commit(),
        );
      } catch (error) {
        if (isFull(error)) return (error as EtcdError).message;
        throw error;
      }
      this.keys.push(...keys);
    }
    return '';
  }

  /** Repeats a call while members restart or make room. V11: that ends. */
  async persist<T>(call: () => PromiseLike<T>): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.site.hurry(call());
      } catch (error) {
        if (isFull(error)) throw error;
        assert(attempt < 10, `V11: after ${this.failures} failures at the limit: ${error}`);
        await this.site.clock.advance(1_000);
      }
    }
  }

  count(prefix: string): Promise<number> {
    return this.persist(() => this.etcd.getAll().prefix(prefix).count());
  }

  openSnapshot(): Promise<Response> {
    return this.persist(() => this.#snapshot());
  }

  async #snapshot(): Promise<Response> {
    const headers = { authorization: `Bearer ${OPERATOR_TOKEN}`, 'x-etcd-endpoint': 'm1' };
    const response = await this.site.binding.fetch('http://etcd/snapshot', { headers });
    if (!response.ok) throw new Error(await response.text());
    return response;
  }

  /** The state in the operator's snapshot. */
  async rescued() {
    const bytes = await this.persist(async () => (await this.#snapshot()).arrayBuffer());
    const file = new SnapshotStream();
    return installed([...file.push(new Uint8Array(bytes)), ...file.finish()]);
  }
}

function isFull(error: unknown): boolean {
  return String(error).includes('database space exceeded');
}
