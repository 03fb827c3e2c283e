import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Namespace } from '../../src/client/index.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { restore, save } from '../support/testing/backups.ts';
import { OPERATOR_TOKEN, Site } from '../support/testing/site.ts';
import { interrupted, WAYS } from './interruption.ts';
import type { Product } from './product.ts';

const PREFIX = 'orders/';
const QUOTA_BYTES = 2 << 20;

type Orders = Record<string, string | undefined>;

/**
 * An app damages its orders in a store that has no room for a second copy of them. The command that
 * recovers them is interrupted while the app goes on, and is then repeated. All deleted data must
 * then be back, and an undo must have kept the app's changes.
 * @returns the fault, or null
 */
export async function runBadDay(product: Product, seed: number): Promise<string | null> {
  await using day = new BadDay(product, seed);
  const [name, recover] = RECOVERIES[seed % RECOVERIES.length] as (typeof RECOVERIES)[number];
  try {
    await day.start();
    await recover(day);
    return null;
  } catch (error) {
    return `seed ${seed}, interrupted ${name}: ${messageOf(error)}\n${day.said}`;
  }
}

async function undo(day: BadDay): Promise<void> {
  const { first, last } = await day.damage();
  await day.command(`undo ${first}..${last} --prefix ${PREFIX}`);
  await day.check(() => true);
}

async function restoreRevision(day: BadDay): Promise<void> {
  const { first } = await day.damage();
  await day.command(`restore --rev ${first - 1} --prefix ${PREFIX}`);
  await day.check((name) => day.touchedLate.has(name));
}

async function exportAndImport(day: BadDay): Promise<void> {
  const { first } = await day.damage(false);
  const lines = await day.command(`export --rev ${first - 1} --prefix ${PREFIX}`);
  await day.command('import --format export', lines);
  await day.check(() => false);
}

async function copyCluster(day: BadDay): Promise<void> {
  const { first } = await day.damage();
  const copy = () => day.run(`cluster copy shop copy --revision ${first - 1}`);
  await day.repeat(1, async () => {
    // After a lost response, the copy may be complete already.
    const { code, errors } = await copy();
    return code === 0 || errors.includes('exists');
  });
  day.touched.clear();
  await day.check(() => false, day.clientOf('copy'));
}

async function restoreBackup(day: BadDay): Promise<void> {
  const backup = await save(day.site, day.cluster);
  await day.damage();
  await day.traffic(false);
  // The cluster serves no client during this command.
  day.busyness = 0;
  await day.repeat(8, () =>
    restore(day.site, backup, day.cluster).then(
      () => true,
      (error) => {
        day.said += `${messageOf(error)}\n`;
        return false;
      },
    ),
  );
  day.touched.clear();
  await day.check(() => false, day.clientOf(day.cluster));
}

/** In turn, so that a few seeds in a row have them all. */
const RECOVERIES = [
  undo,
  undo,
  restoreRevision,
  exportAndImport,
  copyCluster,
  restoreBackup,
  restoreRevision,
  undo,
].map((recover) => [recover.name, recover] as const);

class BadDay {
  readonly site: Site;
  readonly cluster: string | undefined;
  /** What the app has last done to a key since the damage. */
  readonly touched = new Map<string, string | undefined>();
  /** Those that it has changed since the first write of the command. */
  readonly touchedLate = new Set<string>();
  /** The chance that the app writes before a request of the command. */
  busyness: number;
  /** The messages of all runs. */
  said = '';
  readonly #product: Product;
  readonly #prng: Prng;
  readonly #binding: Site['binding'];
  readonly #app: Namespace;
  readonly #orders: Orders = {};
  readonly #stateHome = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  #hasWritten = false;

  constructor(product: Product, seed: number) {
    this.#product = product;
    this.#prng = seededPrng(seed);
    this.site = new Site(product.sleeping.release, this.#pick([1, 1, 3]), {
      ETCD_QUOTA_BACKEND_BYTES: `${QUOTA_BYTES}`,
      ETCD_ROOT_PASSWORD: 'secret',
    });
    const isCopied = RECOVERIES[seed % RECOVERIES.length]?.[1] === copyCluster;
    this.cluster = isCopied ? 'shop' : this.#pick(['shop', undefined]);
    this.busyness = this.#pick([0.1, 0.5, 0.9]);
    this.#binding = { ...this.site.binding };
    this.#app = this.clientOf(this.cluster);
  }

  clientOf(cluster: string | undefined): Namespace {
    const login = cluster
      ? { cluster, auth: { token: OPERATOR_TOKEN } }
      : { auth: { username: 'root', password: 'secret' } };
    return this.site
      .client({ binding: this.#binding, ...login }, this.#product.Etcd)
      .namespace(PREFIX);
  }

  async start(): Promise<void> {
    if (this.cluster) await this.run(`cluster create ${this.cluster}`);
    const count = intBetween(this.#prng, 300, 600);
    for (let i = 0; i < count; i++) {
      const name = intBetween(this.#prng, 0, 2 ** 24).toString(16);
      const bytes = (intBetween(this.#prng, 0, 110) * QUOTA_BYTES) / 100 / count;
      this.#orders[name] = name.padEnd(bytes, '.');
    }
    await this.#putAll(Object.entries(this.#orders), 100);
    // A named cluster compacts soon after it has grown.
    await this.site.clock.advance(20_000);
  }

  /** @returns the revisions of the mistake */
  async damage(creates = true) {
    const names = Object.keys(this.#orders).filter(() => this.#prng.next() < 0.2);
    const first = (await this.site.hurry(this.#app.delete().all())).revision;
    const wrong = this.#pick([[], [...names, ...(creates ? ['junk'] : [])]]);
    const last = await this.#putAll(
      wrong.map((name) => [name, 'wrong']),
      this.#pick([7, 100]),
    );
    return { first, last: last ?? first };
  }

  readonly traffic = async (hasWritten: boolean): Promise<void> => {
    this.#hasWritten ||= hasWritten;
    if (this.#prng.next() >= this.busyness) return;
    const name = this.#pick(Object.keys(this.#orders));
    const value = this.#pick([`${this.#prng.next()}`, undefined]);
    await this.site.hurry(this.#app.put(name, value ?? 'brief'));
    if (value === undefined) await this.site.hurry(this.#app.delete().key(name));
    this.touched.set(name, value);
    if (this.#hasWritten) this.touchedLate.add(name);
  };

  async run(line: string, input = '') {
    const login = this.cluster ? `--token ${OPERATOR_TOKEN}` : '--user root:secret';
    const flags = `--endpoints ${await this.site.url()} --command-timeout 60s ${login}`;
    const ran = await this.#product.command(`${line} ${flags}`, input, this.#stateHome);
    this.said += ran.errors;
    return ran;
  }

  /** @returns the output of the run that has come to its end */
  async command(line: string, input = ''): Promise<string> {
    let output = '';
    const run = async (): Promise<boolean> => {
      const ran = await this.run(this.cluster ? `${line} --cluster ${this.cluster}` : line, input);
      output = ran.output;
      if (ran.code !== 11 || input === '') return ran.code === 0 || ran.code === 11;
      // An import stops at each conflict, so it ends only when the app leaves its keys alone.
      this.busyness /= 2;
      return run();
    };
    await this.repeat(16, run, !line.startsWith('export'));
    return output;
  }

  /** Interrupts a command up to twice. @param run returns whether it has come to its end */
  async repeat(requests: number, run: () => Promise<boolean>, writesKeys = false): Promise<void> {
    for (let left = this.#pick([1, 2]); left >= 0; left--) {
      const isLate = writesKeys && this.#pick([true, true, true, false]);
      const after = left === 0 ? Infinity : intBetween(this.#prng, 0, isLate ? 7 : requests);
      const interruption = { after, isLate, way: this.#pick(WAYS) };
      if (await interrupted(this.site, interruption, this.traffic, run)) return;
      // The members may be evicted.
      await this.site.clock.advance(this.#pick([0, 20_000]));
      for (const _ of [1, 2, 3]) await this.traffic(false);
    }
    await this.check(() => false);
    throw new Error('the repeated command fails');
  }

  /** @param mustStay whether the command must leave this change of the app alone */
  async check(mustStay: (name: string) => boolean, etcd = this.#app): Promise<void> {
    const seen: Orders = await this.site.hurry(etcd.getAll().strings());
    const names = Object.keys({ ...seen, ...this.#orders });
    const lost = names.filter(
      (name) => !this.touched.has(name) && seen[name] !== this.#orders[name],
    );
    assert(lost.length === 0, `${lost.length} of ${names.length} orders are not back`);
    for (const [name, value] of this.touched) {
      const isBack = seen[name] === this.#orders[name];
      const isAnnounced =
        this.said.includes('created and deleted in them comes back') ||
        this.said.includes(`may have revived "${PREFIX}${name}"`);
      if (isBack && (!mustStay(name) || (value === undefined && isAnnounced))) continue;
      assert(seen[name] === value, `the app's change of ${name} is lost`);
    }
    const files = readdirSync(this.#stateHome, { recursive: true });
    assert(!files.some((name) => `${name}`.endsWith('.plan')), 'a plan is left');
  }

  async #putAll(all: [string, string | undefined][], size: number): Promise<number | undefined> {
    let revision: number | undefined;
    while (all.length > 0) {
      const puts = all
        .splice(0, size)
        .map(([name, value = '']) => this.#app.put(name).value(value));
      ({ revision } = await this.site.hurry(
        this.#app
          .txn()
          .then(...puts)
          .commit(),
      ));
    }
    return revision;
  }

  #pick<T>(all: readonly T[]): T {
    return all[intBetween(this.#prng, 0, all.length - 1)] as T;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    rmSync(this.#stateHome, { recursive: true });
    await this.site[Symbol.asyncDispose]();
  }
}
