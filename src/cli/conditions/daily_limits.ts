import { platformLimits } from '../../shared/config/platform.ts';
import { billing } from '../../shared/config/prices.ts';
import { refused } from './invocation.ts';
import type { Bill } from './meter.ts';

const DAY_MS = 86_400_000;

const { gigabyteSeconds, ...counts } = platformLimits.freeDaily;
const DAILY: Bill = { ...counts, activeSeconds: gigabyteSeconds / billing.objectGigabytes };

/** As the platform's errors name them. */
const NAMES: Readonly<Record<keyof Bill, string>> = {
  requests: 'volume of requests',
  activeSeconds: 'duration',
  rowsRead: 'rows read',
  rowsWritten: 'rows written',
};

/** The Free plan refuses a kind of operation once the objects have used its daily limit. */
export class DailyLimits {
  readonly #bills: Readonly<Record<string, Bill>>;
  readonly #share: number;
  /** The total of each kind at the first check of the day, by UTC. */
  readonly #starts = new Map<keyof Bill, { readonly day: number; readonly total: number }>();

  constructor(bills: Readonly<Record<string, Bill>>, share: number) {
    this.#bills = bills;
    this.#share = share;
  }

  /** @throws Error as the platform does */
  check(kind: keyof Bill): void {
    const day = Math.floor(Date.now() / DAY_MS);
    const total = Object.values(this.#bills).reduce((sum, bill) => sum + bill[kind], 0);
    const known = this.#starts.get(kind);
    const start = known?.day === day ? known : { day, total };
    this.#starts.set(kind, start);
    if (total - start.total < this.#share * DAILY[kind]) return;
    throw refused(`Exceeded allowed ${NAMES[kind]} in Durable Objects free tier.`);
  }
}
