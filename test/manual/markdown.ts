import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Reads as much of Markdown as the manual uses: headings, links and fenced blocks. */

export const root = fileURLToPath(new URL('../..', import.meta.url));
export const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** The Markdown files below a folder, by their paths from the root. */
export function pagesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md') && !name.includes('node_modules'))
    .map((name) => `${folder}/${name}`.replaceAll('\\', '/'))
    .sort();
}

const BLOCK = /^((?:<!-- .* -->\n)*)( *)```(\w*)\n([\s\S]*?)^\2```$/gm;
const DIRECTIVES = ['given', 'prints', 'streams', 'fails', 'file', 'not run'] as const;
type Directive = (typeof DIRECTIVES)[number];

export interface Block {
  readonly line: number;
  readonly language: string;
  readonly code: string;
  /** The comments in front of the block: see docs/internals/testing.md. */
  readonly directives: Readonly<Partial<Record<Directive, string>>>;
}

export function blocksOf(markdown: string): Block[] {
  return [...markdown.matchAll(BLOCK)].map((match) => {
    const [, comments = '', , language = '', code = ''] = match;
    const line = markdown.slice(0, match.index + comments.length).split('\n').length;
    const directives = comments.split('\n').slice(0, -1).map(directiveOf);
    return { line, language, code, directives: Object.fromEntries(directives) };
  });
}

/** The code of the first block of a page that contains this text. */
export function codeOf(page: string, text: string): string {
  const block = blocksOf(read(page)).find(({ code }) => code.includes(text));
  if (block === undefined) throw new Error(`no block of ${page} contains ${text}`);
  return block.code;
}

function directiveOf(comment: string): [Directive, string] {
  const [, name, text] = /^<!-- ([a-z ]+): (.+) -->$/.exec(comment) ?? [];
  const directive = DIRECTIVES.find((known) => known === name);
  if (directive === undefined || text === undefined) throw new Error(`unknown: ${comment}`);
  return [directive, text];
}

/** The anchors that GitHub gives to the headings. It numbers repeated ones. */
export function anchorsOf(markdown: string): string[] {
  const slugs = [...markdown.replace(BLOCK, '').matchAll(/^#+ (.*)$/gm)].map(([, title = '']) =>
    title
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );
  return slugs.map((slug, i) => {
    const earlier = slugs.slice(0, i).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
}

/** The text below a heading of the second level, with its subsections. */
export function sectionOf(markdown: string, title: string): string {
  const section = markdown.split(/^## /m).find((each) => each.startsWith(`${title}\n`));
  if (section === undefined) throw new Error(`no section has the title ${title}`);
  return section;
}

/** The targets of links and images outside of code. */
export function linksOf(markdown: string): string[] {
  const prose = markdown.replace(BLOCK, '').replace(/`[^`]*`/g, 'code');
  return [...prose.matchAll(/\]\(([^)]*)\)|<(https?:[^>]*)>/g)].map(
    ([, inline, automatic]) => inline ?? automatic ?? '',
  );
}
