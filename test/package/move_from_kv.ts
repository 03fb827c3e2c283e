import { execFile } from 'node:child_process';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import type { Miniflare } from 'miniflare';
import { parse } from 'smol-toml';
import { expect } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { launchMiniflare, redeploy } from '../support/miniflare.ts';

/** Follows docs/guide/move-from-kv.md with Miniflare's KV. `KV_KEYS=20000` moves a large app. */

const KEYS = Number(process.env['KV_KEYS'] ?? 120);
export const MOVE_TIMEOUT_MS = 180_000 + KEYS * 100;
const EDGETCD_OPERATOR_TOKEN = 'the-token-of-the-operator-0123456789';

const page = read('docs/guide/move-from-kv.md');
const blockOf = (text: string, language: string) =>
  blocksOf(text).find((block) => block.language === language)?.code ?? '';
const [INIT = '', DRY_RUN = '', COPY = '', PROOF = '', BACK = ''] =
  page.match(/(?<=^npx .*edgetcd ).*/gm) ?? [];

interface Settings {
  readonly vars: Record<string, string>;
  readonly services: [{ service: string; entrypoint: string; props: Record<string, string> }];
}
const { vars, services } = parse(blockOf(page, 'toml')) as unknown as Settings;
const { EDGETCD_KV_FROM = '', ...roles } = vars;
const FROM = { EDGETCD_KV_FROM };
const switchPage = page.slice(page.indexOf('\n## 5.'));
const TO = (parse(blockOf(switchPage, 'toml')) as unknown as Settings).vars;
const { from: _, ...FINAL_PROPS } = services[0].props;

/** A Worker as a framework builds it. It knows only Workers KV. */
const BUILT = `import { createHash } from 'node:crypto';
import { DurableObject, env as imported } from 'cloudflare:workers';
const hash = (data) => createHash('sha256').update(data).digest();
const nameOf = (i) => ['user:', 'é/日本 ', '%2F?#', 'x'.repeat(490)][i % 4] + hash('' + i).toString('hex', 0, 8);
function put(kv, i, version) {
  const seed = hash(i + ' ' + version);
  const length = i % 2000 === 7 ? 1_500_000 : [0, 10, 300, 5000][seed[1] % 4];
  const value = Buffer.alloc(length, seed[2] % 2 ? seed : 'tëxt');
  return kv.put(nameOf(i), seed[5] % 8 ? value : new Response(value).body, {
    metadata: [undefined, { i, é: [null] }, 0, false, '', 'm'.repeat(1000)][seed[3] % 6],
    expiration: seed[4] % 2 ? ${Math.floor(Date.now() / 1000) + 86_400} + i : undefined,
  });
}
export class Room extends DurableObject {
  write(i, version) { return version % 3 ? put(this.env.KV, i, version) : this.env.KV.delete(nameOf(i)); }
}
const actions = {
  fill: (env, from, to) => Promise.all(Array.from({ length: to - from }, (_, i) => put(env.KV, from + i, 0))),
  write: (env, ...values) => env.ROOM.getByName('a').write(...values),
  call: (env, method, ...values) => imported.KV[method](...values),
  async page(env, cursor) {
    const { keys, cursor: next } = await env.KV.list({ cursor, limit: 100 });
    await Promise.all(keys.map(async (key) => {
      key.hash = hash(await new Response(await env.KV.get(key.name, 'stream')).bytes()).toString('hex');
    }));
    return { keys, next };
  },
};
export default {
  async fetch(request, env) {
    const [action, ...values] = await request.json();
    return Response.json((await actions[action](env, ...values)) ?? null);
  },
};
`;

/** A project with the installed package, and its Workers. */
class Project {
  readonly #directory: string;
  #script = '';
  #miniflare: Miniflare | null = null;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async addEdgetcd(): Promise<void> {
    const main = this.#path('worker.js');
    const wrapper = blockOf(read('docs/reference/workers-kv.md'), 'js');
    writeFileSync(this.#path('built.js'), BUILT);
    writeFileSync(this.#path('wrangler.toml'), 'main = "worker.js"');
    writeFileSync(
      main,
      `${wrapper.replace(/\.output.*mjs/, 'built.js')}\nexport * from './built.js';`,
    );
    expect(await this.#run(`${INIT} --yes`)).toMatchObject({ code: 0 });
    appendFileSync(main, blockOf(page, 'ts'));
    const options = { bundle: true, write: false, format: 'esm' } as const;
    const imports = { conditions: ['workerd'], external: ['cloudflare:*', 'node:*'] };
    this.#script =
      buildSync({ ...options, ...imports, entryPoints: [main] }).outputFiles[0]?.text ?? '';
  }

  /** @param variables null: the app binds the namespace itself */
  async deploy(id: string, variables: object | null, props = services[0].props): Promise<void> {
    const [{ service: name, entrypoint }] = services;
    const own = parse(readFileSync(this.#path('wrangler.toml'), 'utf8')) as unknown as Settings;
    const common = {
      modules: true as const,
      compatibilityDate: '2026-12-01',
      serviceBindings: variables ? { KV: { name, entrypoint, props } } : {},
    };
    const secrets = { EDGETCD_OPERATOR_TOKEN, ETCD_ROOT_PASSWORD: 'secret' };
    const app = {
      ...common,
      name,
      script: this.#script,
      bindings: { ...own.vars, ...roles, ...secrets, ETCD_LOG_LEVEL: 'error', ...variables },
      kvNamespaces: { [variables ? 'OLD_KV' : 'KV']: id },
      durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true }, ROOM: 'Room' },
    };
    const other = { ...common, name: 'other', routes: ['other/*'], script: BUILT };
    const options = { workers: [app, other], resourcePersistencePath: this.#path('state') };
    if (this.#miniflare) await redeploy(this.#miniflare, options);
    else this.#miniflare = launchMiniflare(options);
  }

  /** @param host `other` is a Worker without edgetcd, for which the app is a separate store */
  async ask<T>(action: readonly unknown[], host = 'app'): Promise<T> {
    const init = { method: 'POST', body: JSON.stringify(action) };
    const response = await must(this.#miniflare, 'a deploy').dispatchFetch(`http://${host}`, init);
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as T;
  }

  /** All keys as the app sees them, with their attributes and the hashes of their values. */
  async dump(cursor = ''): Promise<object[]> {
    const { keys, next } = await this.ask<{ keys: object[]; next?: string }>(['page', cursor]);
    return next ? keys.concat(await this.dump(next)) : keys;
  }

  async copy(line: string) {
    const url = await this.#miniflare?.ready;
    return this.#run(`${line} --settle 0s --endpoints ${url}edgetcd`);
  }

  /** A Durable Object changes, deletes and adds keys meanwhile. */
  async copyUnderTraffic(line: string): Promise<void> {
    const [prng, startMs] = [seededPrng(line.length), Date.now()];
    let [isDone, writes] = [false, 0];
    const visitor = async () => {
      for (; !isDone; await sleep(100)) {
        await this.ask(['write', intBetween(prng, 0, KEYS + 20), ++writes]);
      }
    };
    const copied = this.copy(line).finally(() => {
      isDone = true;
    });
    const [{ code, text }] = await Promise.all([copied, visitor(), visitor(), visitor()]);
    console.info(`${line}: ${writes} writes in ${Date.now() - startMs} ms\n${text.slice(0, 200)}`);
    expect(code, text).toBe(0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#miniflare?.dispose();
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }

  #run(line: string): Promise<{ code: unknown; text: string }> {
    const words = [this.#path('node_modules/edgetcd/dist/cli/edgetcd.js'), ...line.split(' ')];
    const homes = { XDG_CONFIG_HOME: this.#path('.config'), XDG_STATE_HOME: this.#path('.state') };
    const options = { cwd: this.#directory, env: { ...homes, EDGETCD_OPERATOR_TOKEN } };
    return new Promise((resolve) => {
      execFile(process.execPath, words, options, (error, out, err) =>
        resolve({ code: error ? error.code : 0, text: out + err }),
      );
    });
  }
}

export async function checkMoveFromKv(directory: string): Promise<void> {
  await using project = new Project(directory);
  // A Worker without the entrypoint must not have to compile it.
  const worker = readFileSync(join(directory, 'node_modules/edgetcd/dist/index.js'), 'utf8');
  expect(worker.includes('EtcdKVService')).toBe(false);
  await project.addEdgetcd();
  await project.deploy('old', null);
  for (let at = 0; at < KEYS; at += 100) await project.ask(['fill', at, Math.min(KEYS, at + 100)]);

  // The owner switches too early.
  await project.deploy('old', TO);
  expect(await project.ask(['call', 'list', { limit: 1 }])).toMatchObject({ list_complete: false });

  await project.deploy('old', FROM);
  expect((await project.copy(DRY_RUN)).text).toContain(`would copy ${KEYS.toLocaleString('en')} `);
  await project.copyUnderTraffic(COPY);
  const inOld = await project.dump();
  expect(inOld.length).toBeGreaterThan(KEYS / 3);

  await project.deploy('old', TO);
  const proof = await project.copy(PROOF);
  expect(proof.text).toMatch(/^would copy 0 keys.*\nall keys can move/);
  expect(proof.text).not.toContain('no successful copy');

  await project.deploy('old', { ...TO, EDGETCD_KV_TO: '' }, FINAL_PROPS);
  expect(await project.dump()).toEqual(inOld);
  expect(await project.copy(COPY)).toMatchObject({ code: 1 });
  for (const host of ['app', 'other']) {
    for (const value of ['first', 'edited', null]) {
      await project.ask(['call', value ? 'put' : 'delete', host, value, { cacheTtl: 60 }], host);
      expect(await project.ask(['call', 'get', host, { cacheTtl: 60 }], host)).toBe(value);
    }
  }

  await project.deploy('new', TO, FINAL_PROPS);
  await project.copyUnderTraffic(BACK);
  const inEdgetcd = await project.dump();
  await project.deploy('new', null);
  expect(await project.dump()).toEqual(inEdgetcd);
}
