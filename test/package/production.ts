import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { convertV4MiniflareOptions, Miniflare } from 'miniflare';
import { parse } from 'smol-toml';
import { blocksOf, read } from '../manual/markdown.ts';

interface Configuration {
  readonly name: string;
  readonly compatibility_date: string;
  readonly compatibility_flags: string[];
  readonly vars: Record<string, string>;
  readonly services: [{ binding: string; service: string; entrypoint: string }];
}

const firstBlock = (page: string, language: string): string =>
  blocksOf(read(page)).find((block) => block.language === language)?.code ?? '';

/**
 * Runs a built Worker with its own configuration and a root password. The README's Worker is at
 * http://app/, with the binding that the page shows.
 * @param project has the package installed; the two paths are below it
 */
export function inProduction(project: string, script: string, toml: string, page: string) {
  const file = (path: string) => readFileSync(join(project, path), 'utf8');
  const own = parse(`${file(toml)}\n${firstBlock(page, 'toml')}`) as unknown as Configuration;
  const [{ binding, service, entrypoint }] = own.services;
  const stdin = {
    contents: firstBlock('README.md', 'ts'),
    loader: 'ts',
    resolveDir: project,
  } as const;
  const [app] = buildSync({ stdin, bundle: true, format: 'esm', write: false }).outputFiles;
  const common = { modules: true as const, compatibilityDate: own.compatibility_date };
  const store = {
    ...common,
    name: own.name,
    script: file(script),
    compatibilityFlags: own.compatibility_flags,
    bindings: { ...own.vars, ETCD_ROOT_PASSWORD: 'secret', ETCD_LOG_LEVEL: 'error' },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  };
  const serviceBindings = { [binding]: { name: service, entrypoint } };
  const bound = {
    ...common,
    name: 'app',
    routes: ['app/*'],
    script: app?.text ?? '',
    serviceBindings,
  };
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({ workers: [store, bound], cf: false }),
  );
  return {
    text: async (url: string) => (await miniflare.dispatchFetch(url)).text(),
    [Symbol.asyncDispose]: () => miniflare.dispose(),
  };
}
