import { onTestFinished } from 'vitest';
import type { Etcd } from '../../../src/client/index.ts';
import { limits } from '../../../src/shared/config.ts';
import { runHere } from '../cli/run.ts';
import { budgetCheck } from '../event_budget.ts';
import { fileOf } from './backup_file.ts';
import { type Backup, sped } from './backups.ts';
import { useRealSqlite } from './real_sqlite.ts';
import { OPERATOR_TOKEN, type Release, Site } from './site.ts';

/** The limits that follow the size of a database. The others must only stay small beside it. */
const SCALED = [
  ...['freePlanBytes', 'paidPlanBytes', 'freePlanQuotaBytes', 'freePlanPeersQuotaBytes'],
  ...['reserveFromBytes', 'reserveBytes'],
  ...['probeFromBytes', 'probeToBytes', 'probeRoomBytes', 'probeBytes', 'stateBytesMax'],
] as const;
const STEPS = {
  ...{ reserveRowBytes: 16_384, snapshotChunkBytes: 32_768, restoreStepBytes: 262_144 },
  ...{ headroomBytes: 335_000, deletionHeadroomBytes: 20_000, fullSegmentBytes: 65_536 },
};

const USUAL_STEP_BYTES = limits.restoreStepBytes;

export interface Plan {
  /** Of the real plan, before they are scaled. */
  readonly databaseBytes: number;
  readonly quotaBytes: number;
  readonly scale: number;
  readonly members?: number;
  readonly variables?: Readonly<Record<string, string>>;
}

/** A deployment on real SQLite, whose plan and quota are smaller by one factor. */
export class ScaledPlan {
  readonly site: Site;
  readonly etcd: Etcd;
  readonly quotaBytes: number;
  readonly #bytesMax: number;
  readonly #prepared = new Set<string>();

  constructor(release: Release, { databaseBytes, quotaBytes, scale, members, variables }: Plan) {
    const usual = budgetCheck.limits;
    const scaled = SCALED.map((name) => [name, Math.floor(scale * limits[name as 'probeBytes'])]);
    budgetCheck.limits = { ...Object.fromEntries(scaled), ...STEPS };
    // The command's steps too: a probe must reach beyond one that the database has rolled back.
    Object.assign(limits, { restoreStepBytes: STEPS.restoreStepBytes });
    onTestFinished(() => {
      budgetCheck.limits = usual;
      Object.assign(limits, { restoreStepBytes: USUAL_STEP_BYTES });
    });
    this.quotaBytes = Math.floor(scale * quotaBytes);
    this.#bytesMax = scale * databaseBytes;
    const quota = { ETCD_QUOTA_BACKEND_BYTES: `${this.quotaBytes}`, EDGETCD_FEATURE_DELAY: '0' };
    this.site = new Site(release, members, { ...quota, ...variables });
    // A timer lies between each two chunks of a snapshot.
    this.site.clock.lateMsMax = 20;
    for (let i = 1; i <= (members ?? 1); i++) this.prepare(`m${i}`);
    this.etcd = this.site.client();
  }

  /** Gives a member its database, before it starts. @param share of the plan's limit */
  prepare(name: string, share = 1): void {
    if (this.#prepared.has(name)) return;
    this.#prepared.add(name);
    useRealSqlite(this.site.object(name).database, share * this.#bytesMax);
  }

  /** Puts keys up to a share of the quota. @param next the key and the size of each value */
  async fill(share: number, next: (count: number) => readonly [string, number]): Promise<void> {
    const { etcd, site } = this;
    for (let count = 0; ; ) {
      const { dbSize } = await site.hurry(etcd.maintenance.status());
      const missing = share * this.quotaBytes - dbSize;
      if (missing <= 0) return;
      const puts = new Map<string, number>();
      for (let bytes = 0; puts.size < 128 && bytes < Math.min(200_000, missing / 3); ) {
        const [key, length] = next(count++);
        puts.set(key, length);
        bytes += length;
      }
      const all = [...puts].map(([key, length]) => etcd.put(key).value('v'.repeat(length)));
      await site.hurry(
        etcd
          .txn()
          .then(...all)
          .commit(),
      );
    }
  }

  /** The JSON response of one member. */
  async at<T = { message?: string }>(name: string, path: string, body: object = {}): Promise<T> {
    const headers = { 'x-etcd-endpoint': name };
    const init = { method: 'POST', body: JSON.stringify(body), headers };
    const reply = this.site.binding.fetch(`http://etcd/v3/${path}`, init);
    return this.site.hurry(reply.then((it) => it.json<T>()));
  }

  /** Runs the command line as the operator. @returns its exit code, and all that it has printed */
  async type(...words: string[]): Promise<{ code: number; text: string }> {
    const environment = { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN };
    const running = runHere([...words, '--endpoints', await this.site.url()], { environment });
    const { code, output, errors } = await sped(this.site, running);
    return { code, text: output + errors };
  }

  restore(backup: Backup, ...flags: string[]): Promise<{ code: number; text: string }> {
    return this.type('restore', '--snapshot', fileOf(backup), '--bump-revision', '0', ...flags);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.site[Symbol.asyncDispose]();
  }
}
