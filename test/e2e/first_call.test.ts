import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { program } from '../support/node/program.ts';
import { freeFirstPort, Workshop } from './cluster.ts';

/** A new user waits for the line that says "ready", and sends each call once. */

type Variables = Readonly<Record<string, string>>;

const workshop = new Workshop();
afterEach(() => workshop.clear());

const commands = {
  'npm start': (port: number, env: Variables) =>
    workshop.launch({ dataDir: workshop.dataDir(), port, env }),
  'npm run dev': (port: number, env: Variables) => {
    const flags = [
      ...['--port', `${port}`, '--inspector-port', '0', '--persist-to', workshop.dataDir()],
      ...Object.entries(env).flatMap(([name, value]) => ['--var', `${name}:${value}`]),
    ];
    return workshop
      .program(process.execPath, [program, 'dev', ...flags])
      .waitFor(/Ready on/, 90_000);
  },
};

it.each([false, true])('npm start prints calls with its new password; used: %s', async (isUsed) => {
  const options = { dataDir: workshop.dataDir(), port: await freeFirstPort() };
  if (isUsed) {
    const open = await workshop.launch(options);
    const put = { method: 'POST', body: '{"key":"YQ=="}' };
    expect((await fetch(`${open.endpoints[0]}/v3/kv/put`, put)).status).toBe(200);
    await open.stop();
  }
  const cluster = await workshop.launch({ ...options, env: { ETCD_ROOT_PASSWORD: 'secret' } });
  await cluster.waitFor(/Ctrl-C/, 90_000);
  // curl would ask a terminal for the password.
  const calls = cluster.output
    .match(/curl .*/g)
    ?.join('\n')
    .replaceAll('-u root', '$&:secret');
  const { stdout } = await promisify(execFile)('bash', ['-c', `${calls}`]);
  expect(stdout).toContain('"value_utf8":"bar"');
});

describe.each(Object.entries(commands))('after %s', (_, start) => {
  /** Starts a new cluster, and runs the page's first example with this path. */
  async function outputOf(page: string, path: string, env: Variables = {}): Promise<string> {
    const port = await freeFirstPort();
    await start(port, env);
    const { code } = must(
      blocksOf(read(page)).find((it) => it.code.includes(path)),
      'an example',
    );
    const script = `curl() { command curl -sS --fail-with-body "$@"; }\n${code}`;
    const args = ['-e', '-c', script.replaceAll(':2379/', `:${port}/`)];
    return (await promisify(execFile)('bash', args, { env: { ...process.env, ...env } })).stdout;
  }

  it('each call of the README succeeds at its first attempt', async () => {
    expect(await outputOf('README.md', '/v3/kv/put')).toMatch(/"value":"YmFy".*bar$/s);
  });

  it('a login succeeds at its first attempt', async () => {
    const env = { ETCD_ROOT_PASSWORD: 'the-password-of-root' };
    const output = await outputOf('docs/reference/api.md', '/v3/auth/authenticate', env);
    expect(output).toMatch(/"token":".*"revision":"2"/s);
  });
});
