import type { Registry } from './registry.ts';
import { type Counts, costOf, EVENTS, KINDS, usageOf } from './usage.ts';

/** How long the totals count. A scrape saves what it shows, so they continue after any restart. */
const SCOPE = 'in this month (UTC), over all instances; a crash loses at most the last minute.';

/** What the platform has billed for this member in this month, and what it will cost. */
export class BillMetrics {
  readonly #requests;
  readonly #rowsWritten;
  readonly #rowsRead;
  readonly #storedBytes;
  readonly #activeSeconds;
  readonly #cost;

  constructor(r: Registry) {
    this.#requests = r.counters(
      'edgetcd_requests_total',
      `Events that came to this object, by kind: twenty frames are billed as one request; ${SCOPE}`,
      ['kind'],
    );
    this.#rowsWritten = r.counter('edgetcd_storage_rows_written_total', `Rows written ${SCOPE}`);
    this.#rowsRead = r.counter('edgetcd_storage_rows_read_total', `Rows read ${SCOPE}`);
    this.#storedBytes = r.gauge('edgetcd_storage_bytes', 'The size of the database: it is billed.');
    this.#activeSeconds = r.counter(
      'edgetcd_active_seconds_total',
      `How long timers, calls or sockets kept the object from hibernating ${SCOPE}`,
    );
    this.#cost = r.counters(
      'edgetcd_estimated_cost_dollars_total',
      `The cost at list prices, before included amounts, by kind of usage ${SCOPE}`,
      ['kind'],
    );
  }

  update(month: Readonly<Counts>, storedBytes: number): void {
    for (const kind of EVENTS) this.#requests.with(kind).value = month[kind];
    this.#rowsWritten.value = month.rowsWritten;
    this.#rowsRead.value = month.rowsRead;
    this.#storedBytes.set(storedBytes);
    this.#activeSeconds.value = month.activeSeconds;
    const usage = usageOf(month);
    for (const kind of KINDS) this.#cost.with(kind).value = costOf(kind, usage[kind]);
  }
}
