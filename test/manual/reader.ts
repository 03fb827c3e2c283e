import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

import { build, transform } from 'esbuild';
import { buildProgram } from '../../src/build/build_program.mjs';
import { buildRecords } from '../../src/build/build_records.mjs';
import { buildTesting } from '../../src/build/build_testing.mjs';
import { Etcd } from '../../src/client/index.ts';
import { sendSignal } from '../../src/node/supervisor/process.ts';
import { workerBundle } from '../../src/node/worker_bundle.mjs';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { type Block, read, root } from './markdown.ts';
import { bodyOf, embedded, inProduction } from './production.ts';

export const LANGUAGES = ['sh', 'ts', 'js'];
const PORTS = ['2379', '22379', '32379'];
const EXAMPLE_MS = 40_000;

/** The other packages that the examples import. */
const PACKAGES = ['@cloudflare', 'jose', 'keyv', 'miniflare', 'vitest', 'zod'];
/** The files of the package that are plain bundles, and their sources. */
const BUNDLES = {
  index: 'src/index.ts',
  worker: 'src/index.ts',
  'client/index': 'src/client/index.ts',
  'client/adapters/kv': 'src/client/adapters/kv.ts',
  'client/adapters/keyv': 'src/client/adapters/keyv.ts',
};

export const SHAPES = ['bound', 'embedded'] as const;
type Shape = (typeof SHAPES)[number];

export const isWorker = (code: string): boolean => /^export default /m.test(code);

/** Puts statements that use `etcd` into a Worker, which responds with what they log. */
function workerOf(source: string, isEndless: boolean): string {
  if (isWorker(source)) return source;
  const imports = /^import .*\n/gm;
  return `import { Etcd } from 'edgetcd/client';
import { format } from 'node:util';
${source.match(imports)?.join('') ?? ''}
export default { async fetch(request, env) {
  const [etcd, lines] = [new Etcd({ binding: env.ETCD }), []];
  const { promise: logged, resolve } = Promise.withResolvers();
  const console = { log: (...values) => resolve(lines.push(format(...values))) };
  const done = (async () => { ${source.replace(imports, '')} })();
  await ${isEndless ? 'Promise.race([done, logged])' : 'done'};
  ${source.includes('console.log') ? 'await logged;' : ''}
  return new Response(lines.join('\\n'));
} };`;
}

/** Runs examples as a reader would: in a directory of its own, against a running cluster. */
export class Reader {
  readonly #endpoints: readonly string[];
  readonly #endpoint: string;
  readonly #directory: string;

  constructor(endpoints: readonly string[], directory: string) {
    this.#endpoints = endpoints;
    this.#endpoint = must(endpoints[0], 'a cluster has a member');
    this.#directory = directory;
  }

  /** Installs the package without its declarations and the console, which are slow to build. */
  async install(): Promise<void> {
    const dist = this.#path('node_modules/edgetcd/dist');
    mkdirSync(dist, { recursive: true });
    for (const name of PACKAGES) {
      symlinkSync(join(root, 'node_modules', name), this.#path(`node_modules/${name}`));
    }
    this.save('node_modules/edgetcd/package.json', read('package.json'));
    this.save('store.toml', read('wrangler.toml'));
    this.save('package.json', '{ "type": "module" }');
    this.save(
      'globals.js',
      `import { Etcd } from 'edgetcd/client';
      Object.assign(globalThis, { Etcd, etcd: new Etcd({ endpoints: '${this.#endpoint}' }) });`,
    );
    await Promise.all([
      build({ ...workerBundle, entryPoints: BUNDLES, absWorkingDir: root, outdir: dist }),
      buildProgram(root, join(dist, 'cli'), {}),
      buildRecords(dist),
      buildTesting(join(dist, 'testing')),
    ]);
  }

  /** The installed Worker and its configuration. */
  get store() {
    const script = 'node_modules/edgetcd/dist/index.js';
    return { project: this.#directory, script, toml: 'store.toml' };
  }

  save(name: string, text: string): void {
    writeFileSync(this.#path(name), text);
  }

  /** Forgets the keys and the shell variables of the previous page. */
  async startPage(): Promise<void> {
    this.save('variables.sh', '');
    await new Etcd({ endpoints: this.#endpoint }).delete().all();
  }

  /** @returns the output of the example @throws if it fails */
  async run({ language, code, directives }: Block): Promise<string> {
    const source = `${directives.given ?? ''}\n${code}`.replace(
      /127\.0\.0\.1:(\d+)/g,
      (address, port: string) =>
        new URL(must(this.#endpoints[PORTS.indexOf(port)], `${address} is a member`)).host,
    );
    if (language === 'sh') return this.#shell(source, directives.streams);
    this.save('example.js', (await transform(source, { loader: 'ts', target: 'es2022' })).code);
    const flags = ['--experimental-eventsource', '--import', './globals.js', 'example.js'];
    return this.#execute(process.execPath, flags, directives.streams);
  }

  #shell(source: string, until: string | undefined): Promise<string> {
    const script = `
      curl() { command curl --silent --show-error --fail-with-body "$@"; }
      npx() {
        case $1 in
          edgetcd) node node_modules/edgetcd/dist/cli/edgetcd.js "\${@:2}" ;;
          vitest) node node_modules/vitest/vitest.mjs "\${@:2}" ;;
          *) echo "$1 is not installed"; return 1 ;;
        esac
      }
      source variables.sh
      set -a
      ${source}
      export -p > variables.sh`;
    return this.#execute('bash', ['-e', '-o', 'pipefail', '-c', script], until);
  }

  /** Runs the example in a Worker with production's settings. @returns the body of its response */
  async runInWorker({ code, directives }: Block, page: string, shape: Shape): Promise<string> {
    const source = workerOf(`${directives.given ?? ''}\n${code}`, 'streams' in directives);
    const options = { ...this.store, page, source };
    await using site = shape === 'bound' ? inProduction(options) : embedded(options);
    const body = await bodyOf(await site.fetch('http://app/'));
    if (/async scheduled\(/.test(source)) {
      assert((await site.scheduled()).outcome === 'ok', 'the cron trigger of the example runs');
    }
    return body;
  }

  /** @param until the output at which to stop a program that does not end */
  async #execute(file: string, args: string[], until: string | undefined): Promise<string> {
    const env = {
      PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
      NO_COLOR: '1',
      CLOUDFLARE_CF_FETCH_ENABLED: 'false',
      WRANGLER_SEND_METRICS: 'false',
      HOME: this.#directory,
      ETCDCTL_API: '3',
      ETCDCTL_ENDPOINTS: this.#endpoint,
    };
    // In a process group of its own, so that a shell's children end with it.
    const child = spawn(file, args, { cwd: this.#directory, env, detached: true });
    const stop = () => sendSignal(-must(child.pid, 'it has started'), 'SIGKILL');
    let output = '';
    const isDone = () => until !== undefined && output.includes(until);
    child.stdin.end();
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString();
        if (isDone()) stop();
      });
    }
    const timer = setTimeout(stop, EXAMPLE_MS);
    await once(child, 'close').finally(() => clearTimeout(timer));
    const end = child.exitCode ?? 'a timeout';
    assert(isDone() || end === 0, `the example failed with ${end}:\n${output}`);
    return output;
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }
}
