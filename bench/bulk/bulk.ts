import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fixed, renderMarkdown } from '../table.ts';
import { measureCalls } from './calls.ts';
import { FAR_MS, measureImport, measureUndo } from './commands.ts';
import { Server } from './server.ts';

export interface BulkOptions {
  readonly keys: number;
  /** Another checkout. */
  readonly against: string | null;
  readonly withEtcd: boolean;
}

type Calls = Awaited<ReturnType<typeof measureCalls>>;
type Commands = Awaited<ReturnType<typeof measureCommands>>;
type Figures = Calls & Partial<Commands>;

/** What the jobs share. */
interface Bench {
  readonly keys: number;
  readonly signal: AbortSignal;
  /** Does a job at a new server. @param checkout null: etcd */
  at<T>(checkout: string | null, name: string, job: (server: Server) => Promise<T>): Promise<T>;
}

const ROWS: readonly [name: string, digits: number, of: (all: Figures) => number | undefined][] = [
  ['import: sequential round trips', 0, (all) => all.import?.trips],
  ['export: sequential round trips', 0, (all) => all.export?.trips],
  ['undo: sequential round trips', 0, (all) => all.undo?.trips],
  [`import: seconds, ${FAR_MS} ms away`, 1, (all) => all.import?.seconds],
  [`undo: seconds, ${FAR_MS} ms away`, 1, (all) => all.undo?.seconds],
  ['import: µs', 0, (all) => all.import?.cpu],
  ['repeated import: µs', 0, (all) => all.reimport?.cpu],
  ['export: µs', 0, (all) => all.export?.cpu],
  ['undo: µs', 0, (all) => all.undo?.cpu],
  ['undo of random keys: µs', 0, (all) => all.random?.cpu],
  [
    'the same, relative to ordered keys',
    2,
    ({ random, undo }) => undo && random && random.cpu / undo.cpu,
  ],
  ['load: µs', 0, (all) => all.loading],
  ['expiry: µs', 0, (all) => all.expiry],
  ['lease renewal, 64 callers: µs', 0, (all) => all.renewal],
];

/** Work on many keys at one member. @returns a table in Markdown */
export async function measureBulk(
  { keys, against, withEtcd }: BulkOptions,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const at: Bench['at'] = async (checkout, name, job) => {
    const server = await Server.start(checkout, signal);
    const figures = await job(server).finally(() => server.stop());
    const rounded = (_: string, value: unknown) =>
      typeof value === 'number' ? +value.toFixed(1) : value;
    progress(`${checkout ?? 'etcd'}: ${name}: ${JSON.stringify(figures, rounded)}`);
    return figures;
  };
  const own = resolve(fileURLToPath(new URL('../..', import.meta.url)));
  const measure = async (checkout: string | null): Promise<Figures> => ({
    ...(await at(checkout, 'load, expiry and renewal', (server) => measureCalls(server, keys))),
    ...(checkout && (await measureCommands({ keys, signal, at }, checkout, checkout !== own))),
  });
  const ours = await measure(own);
  const rivals: [name: string, figures: Figures][] = [];
  if (withEtcd) rivals.push(['etcd', await measure(null)]);
  if (against !== null) rivals.push(['other checkout', await measure(resolve(against))]);
  const rows = ROWS.map(([name, digits, of]) => {
    const beside = rivals.flatMap(([, figures]) => {
      const theirs = of(figures);
      return [fixed(theirs, digits), fixed(theirs && (of(ours) ?? 0) / theirs, 2)];
    });
    return [name, fixed(of(ours), digits), ...beside];
  });
  const heading = [`${keys.toLocaleString('en')} keys`, 'edgetcd'];
  const table = renderMarkdown([...heading, ...rivals.flatMap(([name]) => [name, 'ratio'])], rows);
  return `${table}\n\nµs: the server's CPU time for a key or a lease. A ratio below 1 favours edgetcd.`;
}

/**
 * @param mayOverlap the distant undo runs beside the other jobs. With one write at a time it takes
 * minutes, and nearly all of that is waiting.
 */
async function measureCommands({ keys, signal, at }: Bench, checkout: string, mayOverlap: boolean) {
  const undoOf = (order: 'ordered' | 'random') =>
    at(checkout, `undo of ${order} keys`, (server) => measureUndo(server, keys, order, signal));
  const distant = undoOf('ordered');
  if (!mayOverlap) await distant;
  const others = async () => ({
    ...(await at(checkout, 'import and export', (server) => measureImport(server, keys, signal))),
    random: await undoOf('random'),
  });
  const rest = others();
  // Each stops its server, also if the other fails.
  await Promise.allSettled([distant, rest]);
  return { undo: await distant, ...(await rest) };
}
