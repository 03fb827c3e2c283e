import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freeFirstPort, Workshop } from '../e2e/cluster.ts';
import { blocksOf, pagesIn, read } from './markdown.ts';
import { LANGUAGES, Reader } from './reader.ts';

/** Runs the examples of the manual: see docs/internals/development.md. */

/** The languages of blocks that show output or settings. */
const DATA = ['', 'text', 'json', 'jsonc', 'toml'];
const REFERENCE = ['api', 'clusters', 'command-line', 'import', 'reads', 'watches'].map(
  (name) => `docs/reference/${name}.md`,
);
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
const pages = ['README.md', ...pagesIn('docs/guide'), ...REFERENCE];

describe.each(pages.filter((page) => examplesOf(page).length > 0))('%s', (page) => {
  beforeAll(() => reader.startPage());

  for (const block of examplesOf(page)) {
    const { prints, streams, file, 'not run': reason } = block.directives;
    it(`line ${block.line}`, async ({ skip }) => {
      skip(reason !== undefined, reason);
      if (file !== undefined) return reader.save(file, block.code);
      expect(LANGUAGES).toContain(block.language);
      expect(await reader.run(block, page)).toContain(prints ?? streams ?? '');
    });
  }
});

it.each([
  ['sh', 'curl http://127.0.0.1:2379/v3/kv/put -d {}\ntrue'],
  ['ts', "await etcd.put('', 'a key is required');"],
  ['ts', "export default { fetch: () => new Response('', { status: 500 }) };"],
])('an example fails: %s %s', async (language, code) => {
  await expect(
    reader.run({ line: 1, language, code, directives: {} }, 'README.md'),
  ).rejects.toThrow('failed');
});
