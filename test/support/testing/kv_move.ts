import { createRequire } from 'node:module';
import { build } from 'esbuild';
import { onTestFinished, vi } from 'vitest';
import gateway from '../../../src/build/node_entry.ts';
import type { Problems } from '../../../src/cli/kv/copy.ts';
import { EtcdKV } from '../../../src/client/adapters/kv.ts';
import { Etcd } from '../../../src/client/index.ts';
import type { Move } from '../../../src/shared/api/workers_kv/moves.ts';
import { kvMoveLimits } from '../../../src/shared/config/workers_kv.ts';
import { seededPrng } from '../../../src/shared/lib/prng.ts';
import { type RunOptions, runHere } from '../cli/run.ts';
import { OPERATOR_TOKEN, releaseOf, Site, THIS_CHECKOUT } from './site.ts';
import { StaleKV } from './stale_kv.ts';

/** A `Site` whose app moves from Workers KV: its binding, two old namespaces and the copy. */

export const FROM = { EDGETCD_KV_FROM: 'OLD_KV=kv/' };
export const TO = { EDGETCD_KV_TO: 'OLD_KV=kv/' };
/** The props of the guide's binding. */
export const GUARDED = { prefix: 'kv/', from: 'OLD_KV' };
export const OWNER = 'http://app/edgetcd';

export type Send = (url: string, init?: RequestInit) => Promise<Response>;
type KvRelease = Awaited<ReturnType<typeof kvReleaseOf>>;

const MODULES = ['kv_service', 'client/index', 'cli/kv/copy', 'cli/kv/stores', 'cli/kv/workers_kv'];

/** The Worker of a checkout, and its entrypoint and copy with the gateway and timers of a site. */
export async function kvReleaseOf(checkout = THIS_CHECKOUT) {
  const inNode = ({ importer }: { importer: string }) =>
    importer.endsWith('kv_service.ts') ? { path: 'edgetcd', external: true } : null;
  const contents = MODULES.map((path) => `export * from './src/${path}.ts';`).join('');
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: checkout },
    bundle: true,
    format: 'cjs',
    platform: 'node',
    write: false,
    plugins: [{ name: 'node', setup: (at) => at.onResolve({ filter: /^\.\/index\.ts$/ }, inNode) }],
  });
  const code = `${outputFiles[0]?.text};return module.exports`;
  const run = new Function('module', 'require', 'setTimeout', 'clearTimeout', code);
  const require = (name: string) =>
    name === 'edgetcd'
      ? { ...gateway, EtcdService: class {} }
      : createRequire(import.meta.url)(name);
  const load = ({ clock }: Site) => {
    const setTimer = (callback: () => void, ms: number) => clock.after(ms, callback);
    return run({}, require, setTimer, (cancel?: () => void) => cancel?.());
  };
  return { worker: await releaseOf(checkout), load };
}

export const current = await kvReleaseOf();

/** @param stage the variables of the move, which a test may replace @param more other variables */
export function start(
  stage: object,
  more: Record<string, string> = {},
  { seed = 1, members = 1, release = current } = {},
) {
  const site = new Site(release.worker, members, {
    EDGETCD_BINDING_ROLES: 'root,reader',
    EDGETCD_CLUSTERS: 'on',
    ALLOW_NONE_AUTHENTICATION: '',
    ETCD_ROOT_PASSWORD: 'secret',
    ...more,
  });
  const { clock } = site;
  clock.lateMsMax = 0;
  let code = release.load(site);
  const [prng, jitter] = [seededPrng(seed), seededPrng(seed + 1)];
  const random = vi.spyOn(Math, 'random').mockImplementation(() => jitter.next());
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const [old, other] = [new StaleKV(clock, prng), new StaleKV(clock, prng)];
  const env = () => ({ ...site.env, OLD_KV: old, OTHER: other, ...app.stage });
  const fetch: Send = (url, init) => gateway.operate(new Request(url, init), env() as never);
  const client = (send = fetch, Client = Etcd) =>
    new Client({ endpoints: OWNER, fetch: send, auth: { token: OPERATOR_TOKEN }, timeoutMs: 0 });
  const pause = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
  onTestFinished(() => {
    for (const spy of [random, warn]) spy.mockRestore();
    return site[Symbol.asyncDispose]();
  });
  const app = {
    ...{ site, stage, old, other, clock, prng, warn, fetch, client, pause },
    store: new EtcdKV(client().namespace('kv/')),
    binding: (props: object = { prefix: 'kv/' }): KVNamespace =>
      Object.assign(new code.EtcdKVService(), { env: env(), ctx: { props, waitUntil() {} } }),
    deploy(next: KvRelease): void {
      site.deploy(next.worker);
      code = next.load(site);
    },
    async command(flags = '', options: RunOptions = {}) {
      const url = `${await site.url({ fetch: (to, init) => fetch(`${to}`, init) })}/edgetcd`;
      const line = `kv copy --settle=0s --endpoints=${url} --token=${OPERATOR_TOKEN} ${flags}`;
      return runHere(line.trim().split(' '), options);
    },
    /** The command's work in virtual time. */
    async copy(
      send = fetch,
      { mayChange = false, isDry = false, from = 'OLD_KV' } = {},
    ): Promise<Problems> {
      const route = { url: OWNER, token: OPERATOR_TOKEN, fetch: send, pause };
      const move = (await code.movesAt(route)).find(({ binding }: Move) => binding === from);
      const stores = new code.Stores(client(send, code.Etcd), new code.WorkersKv(route, move));
      return new code.Copy(stores, {
        isDry,
        pause,
        settle: () => pause(kvMoveLimits.settleMs),
        progress: () => () => {},
        approve: async (differences: Problems) => (mayChange ? [...differences.keys()] : []),
      }).run();
    },
  };
  return app;
}

/** One key of a list, and the cursor behind it. */
export async function pageOf(kv: KVNamespace, cursor: string | null = null) {
  const page = await kv.list({ limit: 1, cursor });
  return { name: page.keys[0]?.name, cursor: page.list_complete ? null : page.cursor };
}
