import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { parse } from 'smol-toml';
import { assert } from '../../src/shared/lib/assert.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { blocksOf, read } from './markdown.ts';

interface Configuration {
  readonly name: string;
  readonly compatibility_date: string;
  readonly compatibility_flags: string[];
  readonly vars: Record<string, string>;
  readonly services: [{ binding: string; service: string; entrypoint: string }];
}

const firstBlock = (page: string, language: string): string =>
  blocksOf(read(page)).find((block) => block.language === language)?.code ?? '';

interface Site {
  /** Has the package installed. */
  readonly project: string;
  /** The built Worker with the members, and its wrangler.toml, both below the project. */
  readonly script: string;
  readonly toml: string;
  /** Its first TOML block may add variables, or replace the guide's service binding. */
  readonly page: string;
  /** The source of the Worker at http://app/; by default one that counts its visits. */
  readonly source?: string;
}

const COUNTER = `import { Etcd } from 'edgetcd/client';
export default { async fetch(request, env) {
  return new Response('visit ' + (await new Etcd({ binding: env.ETCD }).increment('visits')).value);
} };`;

const SHARED_SECRETS = { EDGETCD_CLUSTER_KEY: 'k'.repeat(32) };
const settingsOf = (page: string) => parse(firstBlock(page, 'toml')) as Partial<Configuration>;

/** As wrangler bundles a Worker. */
function bundled(contents: string, resolveDir: string): string {
  const [script] = buildSync({
    stdin: { contents, loader: 'ts', resolveDir },
    bundle: true,
    format: 'esm',
    conditions: ['workerd'],
    alias: { buffer: 'node:buffer' },
    external: ['cloudflare:*', 'node:*'],
    write: false,
  }).outputFiles;
  return script?.text ?? '';
}

type Store = Pick<Site, 'project' | 'script' | 'toml'>;

export const ROOT_PASSWORD = 'secret';

/** A deployment with its own configuration and a root password. */
function storeOf({ project, script, toml }: Store, vars: Record<string, string> = {}) {
  const file = (path: string) => readFileSync(join(project, path), 'utf8');
  const own = parse(file(toml)) as unknown as Configuration;
  return {
    modules: true as const,
    compatibilityDate: own.compatibility_date,
    name: own.name,
    script: file(script),
    compatibilityFlags: own.compatibility_flags,
    bindings: {
      ...own.vars,
      ...vars,
      ...SHARED_SECRETS,
      ETCD_ROOT_PASSWORD: ROOT_PASSWORD,
      ETCD_LOG_LEVEL: 'error',
    },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  };
}

/** Runs that deployment at a URL, for Workers that have only that URL and a password. */
export async function atUrl(site: Store, vars: Record<string, string> = {}) {
  const store = storeOf(site, vars);
  const miniflare = launchMiniflare(store);
  const { origin: url } = await miniflare.ready;
  const run = async (source: string, password: string): Promise<string> => {
    const app = launchMiniflare({
      modules: true,
      compatibilityDate: store.compatibilityDate,
      script: bundled(source, site.project),
      bindings: { ETCD_URL: url, ETCD_PASSWORD: password },
    });
    try {
      return await bodyOf(await app.dispatchFetch('http://app/'));
    } finally {
      await app.dispose();
    }
  };
  return { url, run, close: () => miniflare.dispose() };
}

/** @throws if the Worker of an example has failed */
export async function bodyOf(response: Pick<Response, 'ok' | 'status' | 'text'>): Promise<string> {
  const body = await response.text();
  assert(response.ok, `the example failed with ${response.status}: ${body}`);
  return body;
}

/** Runs that deployment, and a Worker that binds it. */
export function inProduction({ project, script, toml, page, source }: Site) {
  const { services, vars } = {
    ...settingsOf('docs/guide/client.md'),
    ...settingsOf(page),
  } as Configuration;
  const [{ binding, service, entrypoint }] = services;
  const store = storeOf({ project, script, toml }, vars);
  const serviceBindings = { [binding]: { name: service, entrypoint } };
  const bound = {
    modules: true as const,
    compatibilityDate: store.compatibilityDate,
    name: 'app',
    routes: ['app/*'],
    script: bundled(source ?? COUNTER, project),
    bindings: SHARED_SECRETS,
    serviceBindings,
  };
  const miniflare = launchMiniflare({ workers: [store, bound] });
  return {
    fetch: (url: string) => miniflare.dispatchFetch(url),
    scheduled: async () => (await miniflare.getWorker('app')).scheduled(),
    text: async (url: string) => (await miniflare.dispatchFetch(url)).text(),
    [Symbol.asyncDispose]: () => miniflare.dispose(),
  };
}

/** The page's Worker gets the client's binding as the quick start makes it. */
const EMBEDDING = `
  import { createGateway } from 'edgetcd';
  export { EtcdMember } from 'edgetcd';
  const gateway = createGateway();
  const bound = (env, more) => ({ ...env, ETCD: gateway.binding(env, { role: 'root', ...more }) });
  export default {
    fetch: (request, env, ctx) => example.fetch(request, bound(env, { request }), ctx),
    scheduled: (event, env, ctx) => example.scheduled(event, bound(env), ctx),
  };`;

export const hasCluster = (source: string): boolean => source.includes('createGateway()');

/** Runs the Worker with the cluster inside, and with the settings that `edgetcd init` writes. */
export function embedded({
  project,
  page,
  source,
}: Required<Pick<Site, 'project' | 'page' | 'source'>>) {
  const own = parse(read('examples/starter/wrangler.toml')) as unknown as Configuration;
  const contents = hasCluster(source)
    ? source
    : source.replace(/^export default /m, 'const example = ') + EMBEDDING;
  const miniflare = launchMiniflare({
    name: 'app',
    modules: true,
    script: bundled(contents, project),
    compatibilityDate: own.compatibility_date,
    compatibilityFlags: own.compatibility_flags,
    bindings: { ...own.vars, ...settingsOf(page).vars, ...SHARED_SECRETS, ETCD_LOG_LEVEL: 'error' },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  });
  return {
    fetch: (url: string) => miniflare.dispatchFetch(url),
    scheduled: async () => (await miniflare.getWorker('app')).scheduled(),
    [Symbol.asyncDispose]: () => miniflare.dispose(),
  };
}
