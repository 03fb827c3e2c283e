import { type KindOfCost, readCost } from '../../browse/cost.ts';
import { type Etcd, EtcdError } from '../../client/index.ts';
import { counted } from '../client/go_text.ts';
import { reasonOf } from '../failure.ts';
import { msText, type Report } from './report.ts';

/** The outcomes and times of one kind of call. */
export class Tally {
  lastError = '';
  readonly #times: number[] = [];
  readonly #errors = { failed: 0, unknown: 0 };
  #answeredMs: number | undefined;
  #silenceMs = 0;

  async count<T>(call: PromiseLike<T>): Promise<T | EtcdError> {
    const startMs = performance.now();
    this.#answeredMs ??= startMs;
    const result = await call.then(null, (error: unknown) => {
      if (error instanceof EtcdError) return error;
      throw error;
    });
    const endMs = performance.now();
    this.#silenceMs = Math.max(this.#silenceMs, endMs - this.#answeredMs);
    if (result instanceof EtcdError) {
      this.#errors[result.outcome === 'none' ? 'failed' : 'unknown']++;
      this.lastError = reasonOf(result);
    } else {
      this.#times.push(endMs - startMs);
      this.#answeredMs = endMs;
    }
    return result;
  }

  toJSON() {
    const sorted = this.#times.toSorted((a, b) => a - b);
    const at = (share: number) => +(sorted[Math.ceil(share * sorted.length) - 1] ?? 0).toFixed(1);
    const times = { medianMs: at(0.5), p99Ms: at(0.99), slowestMs: at(1) };
    const longestSilenceMs = Math.round(this.#silenceMs);
    return { succeeded: sorted.length, ...this.#errors, ...times, longestSilenceMs };
  }
}

/** Empty if the server has no meter, or the user may not read it. */
export const usageOf = async (etcd: Etcd) =>
  readCost(await etcd.maintenance.metrics().catch(() => '')).kinds;

interface Result {
  readonly durationMs: number;
  readonly calls: Readonly<Record<string, Tally>>;
  readonly events: number;
  readonly terms: readonly number[];
  readonly faults: readonly string[];
  /** Before and after. */
  readonly usage: readonly (readonly KindOfCost[])[];
}

const FAULTS_SHOWN = 10;

export function reportSoak(report: Report, result: Result): void {
  const { calls, events, terms, faults } = result;
  for (const [name, tally] of Object.entries(calls)) {
    const { succeeded, failed, unknown, medianMs, p99Ms, slowestMs } = tally.toJSON();
    const counts = `${succeeded} succeeded, ${failed} failed, ${unknown} with an unknown outcome`;
    const times = `median ${msText(medianMs)}, p99 ${msText(p99Ms)}, slowest ${msText(slowestMs)}`;
    report.line(succeeded > 0 ? 'ok' : 'FAIL', `${name}: ${counts}; ${times}`);
    if (tally.lastError) report.line('note', `the last error of the ${name}: ${tally.lastError}`);
  }
  const silences = Object.entries(calls).map(
    ([name, tally]) => `${msText(tally.toJSON().longestSilenceMs)} for ${name}`,
  );
  report.line('ok', `the longest silence: ${silences.join(', ')}`);
  const elections = Math.max(0, terms.length - 1);
  if (elections === 0) report.line('note', 'the soak saw no election, so it has tried no failover');
  else
    report.line(
      'ok',
      `the soak saw ${counted(elections, 'election')}: terms ${terms[0]} to ${terms.at(-1)}`,
    );
  const usage = reportUsage(report, result);
  for (const fault of faults.slice(0, FAULTS_SHOWN)) report.line('FAIL', fault);
  if (faults.length > FAULTS_SHOWN) report.line('FAIL', `${faults.length} faults in all`);
  if (faults.length === 0) {
    report.line(
      'ok',
      `each write took effect once, each read was current, the watch got all ${events} events, and the lock had one holder`,
    );
  }
  const durationMs = Math.round(result.durationMs);
  report.soak = { durationMs, ...calls, events, elections, terms, usage, faults };
}

function reportUsage(report: Report, { usage }: Result) {
  const used = ['worker', 'requests', 'rows_written', 'rows_read'].map((name) => {
    const [before, after] = usage.map((all) => all.find(({ kind }) => kind === name)?.used);
    return Math.round((after ?? NaN) - (before ?? NaN));
  });
  // The meter begins anew each month.
  if (!used.every((count) => count >= 0)) {
    report.line(
      'note',
      "rows and requests are unknown: they need the metrics of all edgetcd members, and root's rights",
    );
    return null;
  }
  const [workerRequests, objectRequests, rowsWritten, rowsRead] = used;
  const requests = `${workerRequests} requests of the Worker and ${objectRequests} of objects`;
  report.line(
    'ok',
    `the meter counted ${requests}, ${rowsWritten} rows written and ${rowsRead} read`,
  );
  return { workerRequests, objectRequests, rowsWritten, rowsRead };
}
