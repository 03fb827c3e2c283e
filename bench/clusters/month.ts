import { costBeyondIncluded, costOf, KINDS, type Usage } from '../../src/shared/metrics/usage.ts';
import type { Row } from '../table.ts';
import type { ClustersBench } from './environment.ts';
import { type ClusterUsage, measureUse, usageBy } from './use.ts';

/** The month of an edge app: one cluster in a hundred is used for ten minutes each day. */
const usedShare = 0.01;
const usedMinutes = 10;
const days = 30;

const units: Readonly<Record<keyof Usage, string>> = {
  worker: 'requests to the Worker',
  requests: 'requests to objects',
  duration: 'GB-seconds',
  rows_read: 'rows read',
  rows_written: 'rows written',
  storage: 'GB stored for a month',
  logs: 'GB of logs',
  backups: 'requests to the bucket',
};

/** @returns the bills of clusters with one and with three members: a month, and their creation */
export async function measureMonth(
  bench: ClustersBench,
): Promise<{ readonly month: Row[]; readonly creation: Row[] }> {
  const { clusters, minutes } = bench.options;
  bench.progress(`clusters in use for ${minutes} minutes`);
  const single = await measureUse(bench, 1);
  bench.progress(`clusters of three members in use for ${minutes} minutes`);
  const triple = await measureUse(bench, 3);
  const both = [single, triple];
  const created = both.map(({ creation }) => usageBy((kind) => creation[kind] * clusters));
  return {
    month: billRows(both.map((usage) => monthOf(usage, clusters, minutes))),
    creation: billRows(created),
  };
}

/** Multiplies one use. A shorter use than ten minutes counts as often as it fits into them. */
export function monthOf(
  { use, storedBytes }: ClusterUsage,
  clusters: number,
  minutes: number,
): Usage {
  const uses = clusters * usedShare * days * (usedMinutes / minutes);
  const storage = (clusters * storedBytes) / 1e9;
  return usageBy((kind) => (kind === 'storage' ? storage : use[kind] * uses));
}

function billRows([single, triple]: readonly Usage[]): Row[] {
  const all = [single, triple].filter((usage) => usage !== undefined);
  const head = ['quantity', '$', 'billed $'];
  const rows = KINDS.map((kind) => [
    units[kind],
    ...all.flatMap((usage) => [
      quantityText(usage[kind]),
      costOf(kind, usage[kind]).toFixed(2),
      costBeyondIncluded(kind, usage[kind]).toFixed(2),
    ]),
  ]);
  const sumOf = (usage: Usage, cost: typeof costOf): string =>
    KINDS.reduce((sum, kind) => sum + cost(kind, usage[kind]), 0).toFixed(2);
  const sums = all.flatMap((usage) => ['', sumOf(usage, costOf), sumOf(usage, costBeyondIncluded)]);
  return [['', ...head, ...head.map((title) => `3: ${title}`)], ...rows, ['together', ...sums]];
}

function quantityText(quantity: number): string {
  return quantity.toLocaleString('en', { maximumSignificantDigits: 4 });
}
