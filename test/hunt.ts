import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * `npm run hunt -- 30`: runs the property tests for 30 minutes (by default 10), each round with a
 * new seed. It stops at the first failure, and prints the seed.
 */
const root = fileURLToPath(new URL('..', import.meta.url));
const minutes = Number(process.argv[2] ?? 10);
if (!(minutes > 0)) throw new Error(`not a number of minutes: ${process.argv[2]}`);

const files = ['src', 'test/integration']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((name) => `${folder}/${name}`),
  )
  .filter((path) => path.endsWith('.test.ts'))
  .filter((path) => readFileSync(join(root, path), 'utf8').includes('fc.assert'));

async function round(seed: number): Promise<number> {
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  // A slow round is not a failure.
  const time = ['--testTimeout', '600000'];
  const options = ['--project=unit*', '--reporter=dot', ...time];
  const env = { ...process.env, ALL_CASES: 'yes', PROPERTY_SEED: String(seed) };
  const tests = spawn(process.execPath, [vitest, 'run', ...options, ...files], {
    cwd: root,
    env,
    stdio: 'inherit',
  });
  const [code] = (await once(tests, 'exit')) as [number | null];
  return code ?? 1;
}

const endMs = performance.now() + minutes * 60_000;
for (let rounds = 1; performance.now() < endMs; rounds++) {
  const seed = Math.floor(Math.random() * 2 ** 31);
  const code = await round(seed);
  if (code !== 0) {
    const command = `ALL_CASES=yes PROPERTY_SEED=${seed} npm test`;
    console.error(`round ${rounds} failed: ${command} shows it again`);
    process.exit(code);
  }
  console.log(`round ${rounds} held, with seed ${seed}`);
}
