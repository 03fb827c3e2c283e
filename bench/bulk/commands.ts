import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { expectKeys, load, pairsOf, rangeOf } from './calls.ts';
import { startDistance } from './distance.ts';
import { root, type Server } from './server.ts';

/** Work on many keys by the command line of the server's own checkout. */

export const FAR_MS = 100;

export interface Cost {
  readonly trips: number;
  readonly seconds: number;
  /** Of the server, in µs for a key. */
  readonly cpu: number;
}

interface Command {
  readonly args: readonly string[];
  readonly roundTripMs: number;
  /** Of the file that is its last argument. */
  readonly input?: string;
}

/** Imports keys into an empty store, imports them again, and exports them. */
export async function measureImport(server: Server, keys: number, signal: AbortSignal) {
  const input = pairsOf('orders', keys)
    .map((pair) => `${JSON.stringify(pair)}\n`)
    .join('');
  const first = await run(server, keys, { args: ['import'], roundTripMs: FAR_MS, input }, signal);
  const again = await run(server, keys, { args: ['import'], roundTripMs: 0, input }, signal);
  const exported = await run(server, keys, { args: ['export'], roundTripMs: 0 }, signal);
  assert(exported.output === input, 'the export differs from the import');
  return { import: first.cost, reimport: again.cost, export: exported.cost };
}

/** Takes back the deletion of all keys. Only that of ordered keys runs at a distance. */
export async function measureUndo(
  server: Server,
  keys: number,
  order: 'ordered' | 'random',
  signal: AbortSignal,
): Promise<Cost> {
  const prng = seededPrng(1);
  const ranked = pairsOf('orders', keys).map((pair) => ({ ...pair, rank: prng.next() }));
  await load(server, order === 'random' ? ranked.sort((a, b) => a.rank - b.rank) : ranked);
  const { header } = await server.call('/v3/kv/deleterange', rangeOf('orders'));
  const undo = { args: ['undo', header.revision], roundTripMs: order === 'random' ? 0 : FAR_MS };
  const { cost } = await run(server, keys, undo, signal);
  await expectKeys(server, 'orders', keys);
  return cost;
}

async function run(server: Server, keys: number, command: Command, signal: AbortSignal) {
  const { args, roundTripMs, input } = command;
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const file = join(directory, 'keys.jsonl');
  if (input) writeFileSync(file, input);
  const distance = await startDistance(server.url, roundTripMs);
  const program = join(
    must(server.checkout, 'etcd has no such commands'),
    'src/node/bootstrap.mjs',
  );
  const words = [
    program,
    'edgetcd',
    ...args,
    ...(input ? [file] : []),
    '--endpoints',
    distance.url,
  ];
  const env = {
    ...process.env,
    XDG_STATE_HOME: directory,
    ETCDCTL_USER: `${root.name}:${root.password}`,
    ETCDCTL_COMMAND_TIMEOUT: '60s',
  };
  const timed = async (all: readonly string[]) => {
    const [startMs, options] = [performance.now(), { env, signal, maxBuffer: Infinity }];
    const { stdout } = await promisify(execFile)(process.execPath, all, options);
    return [stdout, (performance.now() - startMs) / 1_000] as const;
  };
  let [output, seconds] = ['', 0];
  try {
    // A checkout bundles its program at each start, which the package does not.
    const [, startSeconds] =
      roundTripMs > 0 ? await timed([program, 'edgetcd', '--help']) : ['', 0];
    const cpu = await server.cpuOf(keys, async () => {
      [output, seconds] = await timed(words);
      seconds -= startSeconds;
    });
    return { output, cost: { trips: distance.trips(), seconds, cpu } satisfies Cost };
  } finally {
    distance.close();
    rmSync(directory, { recursive: true, force: true });
  }
}
