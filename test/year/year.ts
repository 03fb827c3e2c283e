import { billing } from '../../src/shared/config/prices.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { KINDS, type Usage } from '../../src/shared/metrics/usage.ts';
import { pick } from '../sim/random.ts';
import { App, CACHE_WRITES_PER_VISIT } from './app.ts';
import { liveDataBytes } from './heap.ts';
import { QUOTA_BYTES, type Site } from './site.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const VISITS_PER_DAY = 3;
/** How often the cache writes as much as the quota, however many days the year has. */
export const FILLS = 40;

/** A heap snapshot takes seconds, so only the months that are compared have one. */
export const COMPARED_MONTHS = [3, 12];

/** What must not grow. */
export interface Figures {
  readonly bytes: number;
  readonly leases: number;
  readonly memory: number;
  readonly rowsPerDay: number;
  readonly awakeSecondsPerDay: number;
}

export interface Year {
  /** Twelve parts of equal length. */
  readonly months: readonly Figures[];
  readonly usage: Usage;
}

/** Runs the app for so many days. @throws Error that names the day of the first failure */
export async function runYear(site: Site, prng: Prng, days: number): Promise<Year> {
  const writes = days * VISITS_PER_DAY * CACHE_WRITES_PER_VISIT;
  const app = new App(site, prng, Math.ceil((FILLS * QUOTA_BYTES) / writes));
  const months: Figures[] = [];
  const meter = new Meter();
  const firstMs = Math.ceil(site.clock.nowMs() / DAY_MS) * DAY_MS;
  let day = 0;
  try {
    for (let month = 1; month <= 12; month++) {
      const [firstDay, before] = [day, meter.total];
      let leases = 0;
      site.peakBytes = 0;
      for (; day < (month * days) / 12; day++) {
        const startMs = firstMs + day * DAY_MS;
        leases = Math.max(leases, await runDay(site, app, prng, startMs, day));
        meter.read(await site.usage(app.etcd), startMs);
      }
      const daily = (kind: keyof Usage) => (meter.total[kind] - before[kind]) / (day - firstDay);
      const awakeSecondsPerDay = daily('duration') / billing.objectGigabytes;
      const bytes = site.peakBytes;
      const memory = COMPARED_MONTHS.includes(month) ? await liveDataBytes() : Number.NaN;
      months.push({ bytes, leases, memory, rowsPerDay: daily('rows_written'), awakeSecondsPerDay });
    }
    return { months, usage: meter.total };
  } catch (error) {
    throw new Error(`on day ${day + 1}: ${messageOf(error)}`, { cause: error });
  } finally {
    app.etcd.close();
    await site.close();
  }
}

/**
 * A quiet night with the job, and three visits. One deploy comes while the cluster sleeps, and one
 * while pages are connected. A reset follows one of the visits at once.
 * @returns the number of leases at the end of the last visit
 */
async function runDay(site: Site, app: App, prng: Prng, startMs: number, day: number) {
  const until = (ms: number) => site.clock.advance(startMs + ms - site.clock.nowMs());
  const around = (hour: number) => until(hour * HOUR_MS + intBetween(prng, 0, HOUR_MS));
  const resetVisit = intBetween(prng, 1, VISITS_PER_DAY);
  const visit = async (number: number): Promise<void> => {
    await app.serve();
    if (number === resetVisit) pick(prng, site.members).end();
  };
  await around(2);
  await app.runJob(day % 2 === 0);
  await around(8);
  await visit(1);
  await around(11);
  site.deploy();
  await around(13);
  await visit(2);
  await app.meet(() => site.deploy());
  await around(18);
  await visit(3);
  const { leases } = await site.run(() => app.etcd.call('/v3/lease/leases', {}));
  await app.outwaitJob();
  await until(DAY_MS - 5 * MINUTE_MS);
  return leases.length;
}

/** Adds up the members' meter, which begins anew with each calendar month. */
class Meter {
  total = Object.fromEntries(KINDS.map((kind) => [kind, 0])) as Usage;
  #last: Usage | null = null;

  /** @param dayMs the start of the day at whose end the meter shows this */
  read(shown: Usage, dayMs: number): void {
    const last = new Date(dayMs).getUTCDate() === 1 ? null : this.#last;
    const sums = KINDS.map((kind) => [kind, this.total[kind] + shown[kind] - (last?.[kind] ?? 0)]);
    this.total = Object.fromEntries(sums);
    this.#last = shown;
  }
}
