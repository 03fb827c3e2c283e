import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { must } from '../../src/shared/lib/assert.ts';

export const root = fileURLToPath(new URL('../..', import.meta.url));

export interface Bundle {
  readonly script: string;
  /** The further modules, by their names. */
  readonly modules: Readonly<Record<string, string>>;
}

export function buildPackage(checkout: string): void {
  if (checkout !== root && existsSync(join(checkout, 'dist', 'index.js'))) return;
  execFileSync(process.execPath, ['src/build/build.mjs'], { cwd: checkout });
}

/**
 * The starter with start_worker.mjs in front, as wrangler bundles it with the checkout's package.
 * @param edit changes its wrangler.toml
 */
export function bundleStarter(checkout: string, edit = (toml: string) => toml): Bundle {
  const app = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const copy = (from: string, to: string) => cpSync(from, join(app, to), { recursive: true });
  try {
    copy(join(checkout, 'examples/starter/src'), 'src');
    copy(join(root, 'bench/deployed/start_worker.mjs'), 'src/entry.mjs');
    for (const name of ['dist', 'package.json'])
      copy(join(checkout, name), `node_modules/edgetcd/${name}`);
    const toml = readFileSync(join(checkout, 'examples/starter/wrangler.toml'), 'utf8');
    writeFileSync(join(app, 'wrangler.toml'), edit(toml));
    const wrangler = join(root, 'node_modules/wrangler/bin/wrangler.js');
    const args = [wrangler, 'deploy', 'src/entry.mjs', '--dry-run', '--outdir', 'out'];
    const env = { ...process.env, WRANGLER_SEND_METRICS: 'false' };
    execFileSync(process.execPath, args, { cwd: app, env, stdio: 'pipe' });
    const names = readdirSync(join(app, 'out')).filter((name) => name.endsWith('.js'));
    const { 'entry.js': script, ...modules } = Object.fromEntries(
      names.map((name) => [name, readFileSync(join(app, 'out', name), 'utf8')]),
    );
    return { script: must(script, 'wrangler has written the entry'), modules };
  } finally {
    rmSync(app, { recursive: true, force: true });
  }
}
