import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { withDigests } from '../support/testing/bucket.ts';
import { releaseOf } from '../support/testing/site.ts';

const MODULES = [
  ...['client/index', 'client/adapters/kv', 'client/adapters/keyv', 'cli/run', 'cli/terminal'],
  'shared/config/features',
  ...['node/backend/backend_export', 'node/backend/backend_import'],
];

type Modules = typeof import('../../src/client/index.ts') &
  typeof import('../../src/client/adapters/kv.ts') &
  typeof import('../../src/client/adapters/keyv.ts') &
  typeof import('../../src/cli/run.ts') &
  typeof import('../../src/cli/terminal.ts') &
  typeof import('../../src/browse/mirror.ts') &
  typeof import('../../src/shared/config/features.ts') &
  typeof import('../../src/node/backend/backend_export.ts') &
  typeof import('../../src/node/backend/backend_import.ts');

export type Product = Awaited<ReturnType<typeof loadProduct>>;

/** The Worker, the client, the adapters and the tools of a checkout. */
export async function loadProduct(checkout: string) {
  const browse = existsSync(resolve(checkout, 'src/browse')) ? 'browse' : 'shared/browse';
  const names = [...MODULES, `${browse}/mirror`];
  const urls = names.map((name) => pathToFileURL(resolve(checkout, `src/${name}.ts`)).href);
  const loaded = await Promise.all(urls.map((url) => import(/* @vite-ignore */ url)));
  const modules: Modules = Object.assign({}, ...loaded);
  async function command(line: string, input = '', stateHome = tmpdir()) {
    const texts = { output: '', errors: '' };
    const sink = (name: keyof typeof texts) => ({
      write(chunk: Uint8Array) {
        texts[name] += Buffer.from(chunk);
        return true;
      },
    });
    const stdin = new PassThrough().end(input) as unknown as NodeJS.Process['stdin'];
    const env = { XDG_CONFIG_HOME: '/nonexistent', XDG_STATE_HOME: stateHome };
    const streams = modules.streamsOf({
      stdout: sink('output'),
      stderr: sink('errors'),
      stdin,
      env,
    });
    return { code: await modules.run(line.split(' '), streams), ...texts };
  }
  const releases = async (limits = {}) => ({
    release: withDigests(await releaseOf(resolve(checkout), undefined, limits)),
    earlier: await releaseOf(resolve(checkout), modules.levelBefore(modules.FEATURE_LEVEL), limits),
  });
  return {
    ...modules,
    command,
    hasUndo: (await command('--help')).output.includes(' undo '),
    sleeping: await releases(),
    // Its timers are minutes late (app.ts), which the clock of leases would take for pauses.
    awake: await releases({ leaseClockStepMsMax: 3_600_000 }),
  };
}
