import { expect, it } from 'vitest';
import { pagesIn, read } from './manual/markdown.ts';

/** What a checkout needs on the machines of its users. */

it.each([
  ['.gitignore', '.env'],
  ['.dockerignore', '**/.env'],
  ['.gitattributes', '* text=auto eol=lf'],
  ['exec.cmd', '@%*'],
])('%s has the line %s', (file, line) => {
  expect(read(file).split(/\r?\n/)).toContain(line);
});

it('the scripts use nothing that cmd.exe lacks', () => {
  const scripts: string[] = Object.values(JSON.parse(read('package.json')).scripts);
  expect(scripts.filter((line) => !/^(exec )?node [\w ./:-]+("[^"$%]+")?$/.test(line))).toEqual([]);
});

it('the manual never runs wrangler by npx, which fails on Node 20', () => {
  const pages = ['README.md', 'wrangler.toml', ...pagesIn('docs')];
  expect(pages.filter((page) => read(page).includes('npx wrangler'))).toEqual([]);
});
