import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { writeChange } from '../../src/cli/init/change.ts';
import { planProject } from '../../src/cli/init/plan.ts';
import { templateDirectory } from '../../src/node/tools.ts';
import { workerBundle } from '../../src/node/worker_bundle.mjs';
import { variablesIn } from '../../src/testing/configuration.ts';
import { blocksOf, read, root } from '../manual/markdown.ts';
import { launchMiniflare, redeploy } from '../support/miniflare.ts';

/** Runs the files of 0.7.0's guide with Miniflare's KV. `KV_KEYS=20000` moves a large app. */

const KEYS = Number(process.env['KV_KEYS'] ?? 250);
const TIMEOUT_MS = 120_000 + KEYS * 300;
const COPY_TOKEN = 'the-secret-of-the-copy';
const page = read('test/e2e/move_from_kv.md');
const project = mkdtempSync(join(tmpdir(), 'edgetcd-move-'));

/** An app that knows only Workers KV. */
const APP = `import { createHash } from 'node:crypto';
const hash = (data) => createHash('sha256').update(data).digest();
function put(kv, i) {
  const seed = hash(String(i));
  const name = ['user:', 'é/日本 ', '%2F?#', 'x'.repeat(490)][seed[0] % 4] + seed.toString('hex', 8, 16);
  const length = i % 2000 === 7 ? 1_500_000 : [0, 10, 300, 5000][seed[1] % 4];
  return kv.put(name, Buffer.alloc(length, seed[2] % 2 ? seed : 'tëxt'), {
    metadata: [undefined, { i, é: [null] }, 0, false, '', 'm'.repeat(1000)][seed[3] % 6],
    expirationTtl: seed[4] % 2 ? 86_400 + i : undefined,
  });
}
export default {
  async fetch(request, env) {
    const { from, to, remove, cursor } = await request.json();
    if (from === 0) await env.KV.put('video', new Uint8Array(20 << 20));
    if (to) await Promise.all(Array.from({ length: to - from }, (_, i) => put(env.KV, from + i)));
    if (remove) await env.KV.delete(remove);
    if (cursor === undefined) return Response.json({});
    const page = await env.KV.list({ cursor, limit: 50 });
    await Promise.all(page.keys.map(async (key) => {
      key.hash = hash(new Uint8Array(await env.KV.get(key.name, 'arrayBuffer'))).toString('hex');
    }));
    return Response.json(page);
  },
};
`;

let script = '';
let miniflare: Miniflare;
let deployed: Parameters<typeof launchMiniflare>[0];

async function deploy(KV: string, variables: object): Promise<void> {
  const own = await variablesIn(join(project, 'wrangler.toml'));
  deployed = {
    modules: true,
    script,
    compatibilityDate: '2026-12-01',
    bindings: {
      ...own,
      ETCD_ROOT_PASSWORD: 'secret',
      ETCD_LOG_LEVEL: 'error',
      EDGETCD_ACCESS_LOG: 'off',
      ...variables,
    },
    kvNamespaces: { KV },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
    resourcePersistencePath: join(project, 'state'),
  };
  if (miniflare) await redeploy(miniflare, deployed);
  else miniflare = launchMiniflare(deployed);
}

const post = (path: string, body: string, token = '') =>
  miniflare.dispatchFetch(`http://app${path}`, {
    method: 'POST',
    body,
    headers: { 'copy-token': token },
  });

type Listed = { keys: { name: string }[]; cursor?: string };
const app = async (call: object) =>
  (await (await post('/', JSON.stringify(call))).json()) as Listed;

/** All keys as the app sees them, with their attributes and the hashes of their values. */
async function dump(cursor = ''): Promise<Listed['keys']> {
  const listed = await app({ cursor });
  return listed.cursor ? [...listed.keys, ...(await dump(listed.cursor))] : listed.keys;
}

let steps = 0;
/** The way to the Worker. It loses the response of some steps, and redeploys during others. */
const network = createServer(async (request, response) => {
  const body = await text(request);
  const turn = JSON.parse(body).dryRun ? 0 : ++steps % 50;
  const reply = post(request.url ?? '', body, String(request.headers['copy-token']))
    .then(async (got) => ({ status: got.status, text: await got.text() }))
    .catch(() => null);
  // The app's call takes long enough for the step to write some of its keys.
  if (turn === 1) await app({ cursor: '' }).then(() => redeploy(miniflare, deployed));
  const got = await reply;
  if (got === null || turn === 3) response.destroy();
  else response.writeHead(got.status).end(got.text);
});

/** Runs one of the page's commands that copy. */
async function copy(index: number): Promise<string> {
  const url = `http://127.0.0.1:${(network.address() as AddressInfo).port}`;
  const command = page.match(/(?<=^node )copy\.mjs .*/gm)?.[index] ?? '';
  const words = command.replace(/https:\S+/, url).split(' ');
  steps = 0;
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words, {
    cwd: project,
    env: { COPY_TOKEN },
  });
  console.info(`${stderr.split('\n').length - 1} interruptions: ${stdout.split('\n').at(-2)}`);
  return stdout;
}

beforeAll(async () => {
  const save = (name: string, content: string) => writeFileSync(join(project, name), content);
  save('wrangler.toml', 'main = "app.js"');
  save('app.js', APP);
  const { changes } = planProject(project, templateDirectory, '*', 1);
  for (const change of changes) writeChange(project, change);
  const blocks = blocksOf(page);
  for (const { code, directives } of blocks) if (directives.file) save(directives.file, code);
  const lines = blocks.find(({ code }) => code.includes('return copyStep'))?.code;
  const main = changes.find(({ path }) => path === 'app.js')?.content ?? '';
  save('app.js', /`(import .*?)`/.exec(page)?.[1] + main.replace(/async fetch.*\n/, `$&${lines}`));
  const { outputFiles } = await build({
    ...workerBundle,
    entryPoints: [join(project, 'app.js')],
    absWorkingDir: root,
    alias: {
      edgetcd: './src/index.ts',
      'edgetcd/client': './src/client/index.ts',
      'edgetcd/kv': './src/client/adapters/kv.ts',
    },
    external: ['cloudflare:*', 'node:*'],
    write: false,
  });
  script = outputFiles[0]?.text ?? '';
  await once(network.listen(0, '127.0.0.1'), 'listening');
});

afterAll(async () => {
  network.close();
  await miniflare?.dispose();
  rmSync(project, { recursive: true });
}, TIMEOUT_MS);

it('moves an app to edgetcd and back, with interruptions', {
  timeout: TIMEOUT_MS,
}, async () => {
  await deploy('old', { COPY_TOKEN });
  expect((await post('/edgetcd/copy', '{}', 'wrong')).status).toBe(403);
  for (let from = 0; from < KEYS; from += 50) await app({ from, to: Math.min(KEYS, from + 50) });
  const before = (await dump()).filter(({ name }) => name !== 'video');
  expect(before).toHaveLength(KEYS);
  expect(await copy(0)).toMatch(new RegExp(`^too-large: video\nwould copy ${KEYS} keys`));
  expect(await copy(1)).toContain('exists: ');

  await deploy('old', { STORE: 'edgetcd' });
  expect((await post('/edgetcd/copy', '{}')).status).toBe(403);
  expect(await dump()).toEqual(before);
  await app({ remove: before[0]?.name });

  await deploy('new', { STORE: 'edgetcd', COPY_TOKEN });
  await copy(2);
  await deploy('new', {});
  expect(await dump()).toEqual(before.slice(1));
});
