import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freeFirstPort, Workshop } from '../e2e/cluster.ts';
import { FLAGS_PAGE, settingsFromGit } from './from_git.ts';
import { blocksOf, pagesIn, read } from './markdown.ts';
import { atUrl, hasCluster, ROOT_PASSWORD } from './production.ts';
import { isWorker, LANGUAGES, Reader, SHAPES } from './reader.ts';
import { throughKillAndRestore } from './servers.ts';

/** Runs the examples of the manual: see docs/internals/testing.md. */

/** The languages of blocks that show output or settings. */
const DATA = ['', 'text', 'json', 'jsonc', 'toml'];
const REFERENCE = [
  'api',
  'clusters',
  'command-line',
  'errors',
  'import',
  'reads',
  'records',
  'watches',
].map((name) => `docs/reference/${name}.md`);
const workshop = new Workshop();
let reader: Reader;

beforeAll(async () => {
  const env = { EDGETCD_CLUSTERS: 'open' };
  const port = await freeFirstPort();
  const cluster = workshop.start({ dataDir: workshop.dataDir(), port, env });
  reader = new Reader(cluster.endpoints, workshop.dataDir());
  await Promise.all([cluster.ready(), reader.install()]);
});

afterAll(() => workshop.clear());

const examplesOf = (page: string) =>
  blocksOf(read(page)).filter(
    ({ directives, language }) => directives.file !== undefined || !DATA.includes(language),
  );
/** It compacts the history that the examples of other pages read. */
const LAST = 'docs/guide/concepts.md';
const BY_URL = 'docs/guide/http.md';
const guide = pagesIn('docs/guide').filter((page) => page !== LAST && page !== BY_URL);
const pages = ['README.md', ...guide, ...REFERENCE, 'docs/operation/older-releases.md', LAST];

describe.each(pages.filter((page) => examplesOf(page).length > 0))('%s', (page) => {
  beforeAll(() => reader.startPage());

  // The commands of that page need a store with passwords, and have a test of their own.
  const blocks = examplesOf(page).filter(
    ({ language }) => page !== FLAGS_PAGE || language === 'ts',
  );
  for (const block of blocks) {
    const { prints, streams, file, 'not run': reason } = block.directives;
    const { code, language } = block;
    const isRun = reason === undefined && file === undefined;
    // The other examples of the guide create a client of their own, or use none.
    const usesClient = language === 'ts' && /\betcd\b/.test(code) && !/const etcd =/.test(code);
    if (isRun && (isWorker(code) || (page.startsWith('docs/guide/') && usesClient))) {
      it.each(hasCluster(code) ? (['embedded'] as const) : SHAPES)(
        `line ${block.line}, %s`,
        async (shape) => {
          expect(await reader.runInWorker(block, page, shape)).toContain(prints ?? streams ?? '');
        },
      );
      if (isWorker(code)) continue;
    }
    it(`line ${block.line}`, async ({ skip }) => {
      skip(reason !== undefined, reason);
      if (file !== undefined) return reader.save(file, block.code);
      expect(LANGUAGES).toContain(block.language);
      expect(await reader.run(block)).toContain(prints ?? streams ?? '');
    });
  }
});

/** Nothing here repeats a call, and the first one creates the members. */
describe(BY_URL, () => {
  let store: Awaited<ReturnType<typeof atUrl>>;
  let password = '';

  beforeAll(async () => {
    store = await atUrl(reader.store);
    reader.save('variables.sh', `ETCD_URL=${store.url} ETCD_ROOT_PASSWORD=${ROOT_PASSWORD}`);
    return store.close;
  });

  const workerOf = (statements: string) => `import { connect } from './store.ts';
    export default { async fetch(request, env) {
      const [{ call, send }, lines] = [connect(env), []];
      const console = { log: (...values) => lines.push(values.join(' ')) };
      ${statements}
      return new Response(lines.join('\\n'));
    } };`;

  for (const block of examplesOf(BY_URL)) {
    const { prints, file, 'not run': reason } = block.directives;
    const { code, language } = block;
    it(`line ${block.line}`, async ({ skip }) => {
      skip(reason !== undefined, reason);
      if (file !== undefined) return reader.save(file, code);
      const isLocal = language === 'sh' || code.includes('edgetcd/testing');
      const output = await (isLocal
        ? reader.run(block)
        : store.run(isWorker(code) ? code : workerOf(code), password));
      expect(output).toContain(prints);
      password ||= /ETCD_PASSWORD=(\w+)/.exec(output)?.[1] ?? '';
    });
  }
});

it(
  'CI pushes, promotes and takes back settings, and a server sees each as one change',
  { timeout: 180_000 },
  () => settingsFromGit(reader, workshop),
);

it(
  'three servers with plain fetch have one leader through a kill and a restore',
  { tags: ['nightly'], timeout: 120_000 },
  () => throughKillAndRestore(reader, workshop),
);

it.each([
  ['sh', 'curl http://127.0.0.1:2379/v3/kv/put -d {}\ntrue'],
  ['ts', "await etcd.put('', 'a key is required');"],
])('an example fails: %s %s', async (language, code) => {
  await expect(reader.run({ line: 1, language, code, directives: {} })).rejects.toThrow('failed');
});

it.each(SHAPES)('an example fails in a Worker that is %s', async (shape) => {
  const code = "await etcd.cluster('needs-a-setting').put('a', '1');";
  const block = { line: 1, language: 'ts', code, directives: {} };
  await expect(reader.runInWorker(block, 'README.md', shape)).rejects.toThrow('failed');
});

it('the check of the limit on invocations passes where nothing enforces it', async () => {
  const page = 'docs/reference/limits.md';
  const [check] = examplesOf(page).filter(({ code }) => isWorker(code));
  expect(check && (await reader.runInWorker(check, page, 'bound'))).toBe('100 calls passed');
});
