import { must } from '../../src/shared/lib/assert.ts';
import { startCluster } from '../cluster.ts';
import type { LoadGenerator } from '../load.ts';
import type { ClustersOptions } from '../options.ts';
import { type Row, renderRows } from '../table.ts';
import { measureDatabases } from './databases.ts';
import type { ClustersBench } from './environment.ts';
import { measureFirstWrites } from './first_writes.ts';
import { measureMonth } from './month.ts';
import { SECURED } from './named_cluster.ts';
import { measureNeighbours } from './neighbours.ts';
import { pauseMs } from './use.ts';
import { measureWakes } from './wakes.ts';

/**
 * Measures many named clusters in one deployment. This may take hours, so each table is there as
 * soon as it is complete.
 */
export async function* measureClusters(
  options: ClustersOptions,
  generator: LoadGenerator,
  signal: AbortSignal,
  progress: (text: string) => void,
): AsyncGenerator<string> {
  progress('a quiet cluster beside a busy one');
  yield table(
    'A quiet cluster while 64 connections put into something in its process, in ms',
    await measureNeighbours(options, generator, signal),
  );
  // A warning for each slow write would hide the progress.
  const system = await startCluster(signal, { size: 1, env: SECURED, logLevel: 'error' });
  try {
    const member = must(system.members[0], 'a member');
    const bench: ClustersBench = { options, system, member, signal, progress };
    yield table(
      'First writes, in ms; CPU time for each, and memory, of the process that has the clusters',
      await measureFirstWrites(bench),
    );
    yield table(
      'Reads of random clusters after sleep, in ms, and again while awake',
      await measureWakes(bench),
    );
    yield table('The database of a cluster', await measureDatabases(bench));
    yield* billTables(bench);
  } finally {
    await system.stop();
  }
}

async function* billTables(bench: ClustersBench): AsyncGenerator<string> {
  const { clusters, minutes } = bench.options;
  const { month, creation } = await measureMonth(bench);
  const of = `${clusters} clusters with one member, and with three (3:)`;
  const prices = 'at list prices, and billed beyond what the paid plan includes';
  const use = `a watch, and a put and a get every ${pauseMs / 1_000} s`;
  yield table(
    `A month of ${of}, ${prices}.\n` +
      `One in a hundred is used for ten minutes a day, with ${use} (measured for ${minutes})`,
    month,
  );
  yield table(`The creation of ${of}, ${prices}`, creation);
}

function table(title: string, rows: readonly Row[]): string {
  return `${title}\n\n${renderRows(rows)}\n`;
}
