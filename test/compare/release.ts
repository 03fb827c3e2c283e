import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import type { EtcdKV } from '../../src/client/adapters/kv.ts';
import type * as client from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { THIS_CHECKOUT, type Release as Worker } from '../support/testing/site.ts';
import { extractSource } from '../upgrade/release.ts';
import { IsolatePool } from './isolate_pool.ts';

export type Client = typeof client & { readonly EtcdKV: typeof EtcdKV };

/** One side of a comparison. */
export interface Release {
  /** `checkout`, a directory, or the first seven digits of a commit. */
  readonly name: string;
  /** It has `src`, `package.json` and `wrangler.toml`, and finds the packages of this checkout. */
  readonly directory: string;
  readonly worker: Worker;
  /** The same Worker, which runs faster, for one deployment at a time. */
  readonly pool: IsolatePool;
  readonly client: Client;
}

/** The code of the Worker and of the client. */
type Built = Readonly<Record<'worker' | 'client', string>>;

const CACHE = join(THIS_CHECKOUT, '.build/releases');
const BUILT = 'built.json';
const CLIENT = "export * from './index.ts'; export { EtcdKV } from './adapters/kv.ts';";

/** @param source `checkout`, the directory of another checkout, or a commit of this repository */
export async function loadRelease(source: string): Promise<Release> {
  const checkout = source === 'checkout' ? THIS_CHECKOUT : resolve(source);
  if (existsSync(join(checkout, 'src/worker.ts'))) {
    return loaded(source, checkout, await buildRelease(checkout));
  }
  const commit = commitOf(source);
  const directory = join(CACHE, commit);
  if (!existsSync(directory)) {
    // A build that is interrupted must not look complete.
    mkdirSync(CACHE, { recursive: true });
    const draft = mkdtempSync(`${directory}-`);
    extractSource(commit, draft);
    writeFileSync(join(draft, BUILT), JSON.stringify(await buildRelease(draft)));
    if (!existsSync(directory)) renameSync(draft, directory);
  }
  const built: Built = JSON.parse(readFileSync(join(directory, BUILT), 'utf8'));
  return loaded(commit.slice(0, 7), directory, built);
}

function commitOf(source: string): string {
  const args = ['rev-parse', '--verify', '--quiet', `${source}^{commit}`];
  try {
    return execFileSync('git', args, { cwd: THIS_CHECKOUT, encoding: 'utf8' }).trim();
  } catch {
    throw new Error(`${source} is no checkout, and no commit in the history of this one`);
  }
}

/**
 * One copy of the Worker serves all gateways of all runs, each with a namespace of its own. They
 * stand for separate isolates, so they must not share what a gateway keeps for all of its envs.
 */
const gatewayPerIsolate: Plugin = {
  name: 'gateways',
  setup: ({ onLoad }) =>
    onLoad({ filter: /src.worker\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      const created = must(/^const gateway = (.*);$/m.exec(source)?.[1], 'it creates a gateway');
      const separate = `const gateways = new WeakMap();
        const of = ({ MEMBER }) =>
          gateways.get(MEMBER) ?? gateways.set(MEMBER, ${created}).get(MEMBER);
        export default {
          ...gateway,
          fetch: (request, env, options) => of(env).fetch(request, env, options),
          binding: (env, options) => of(env).binding(env, options),
        };`;
      const [before, after] = source.split('export default gateway;');
      return { contents: before + separate + must(after, 'it exports a gateway'), loader: 'ts' };
    }),
};

async function buildRelease(directory: string): Promise<Built> {
  const builder = pathToFileURL(join(directory, 'src/build/build_testing.mjs')).href;
  const { workerLoader } = await import(builder);
  const { outputFiles } = await build({
    stdin: { contents: CLIENT, resolveDir: join(directory, 'src/client') },
    bundle: true,
    write: false,
    format: 'iife',
    globalName: 'client',
    target: 'es2022',
  });
  return { worker: await workerLoader([gatewayPerIsolate]), client: outputFiles[0]?.text ?? '' };
}

function loaded(name: string, directory: string, built: Built): Release {
  const worker = new Function(`${built.worker};return loadWorker`)();
  const client = new Function(`${built.client};return client`)();
  return { name, directory, worker, pool: new IsolatePool(built.worker), client };
}
