import { choices, cited, type Entry, type Source } from './source.ts';

/** Reads a .env file. It has no standard: these are the rules of Docker Compose, and backticks. */

const SKIPPED = /(?:\s+|#[^\r\n]*)*/y;
const NAME = /(?:export[ \t]+)?([\p{L}\p{N}_./][\p{L}\p{M}\p{N}_./-]*)[ \t]*=/uy;
const END = String.raw`[ \t]*(?:#[^\r\n]*)?(?![^\r\n])`;
/** A backslash in front of a single quote escapes it, unless that quote can end the value. */
const QUOTED = new RegExp(
  String.raw`[ \t]*("[^"\\]*(?:\\.[^"\\]*)*"|'[^']*(?:(?<=\\)'[^']*)*?'|\x60[^\x60]*\x60)${END}`,
  'sy',
);
const REST_OF_LINE = /[^\r\n]*/y;

const ESCAPES: Readonly<Record<string, string>> = {
  '\\n': '\n',
  '\\r': '\r',
  '\\t': '\t',
  '\\\\': '\\',
  '\\"': '"',
  '\\$': '$',
};
const VARIABLE = /\$(?:[A-Za-z_]\w*|\{[^}]*\}|[$(])/g;
const ESCAPE_OR_VARIABLE = new RegExp(String.raw`\\.|${VARIABLE.source}`, 'g');

/** Whether the first line that is no comment sets a variable. */
export function looksLikeEnv(text: string): boolean {
  return matchAt(NAME, text, skip(text, 0)) !== null;
}

/** @throws ImportError */
export function* envEntries(source: Source): Generator<Entry, void> {
  const { text } = source;
  const known = new Map<string, string>();
  for (let at = skip(text, 0); at < text.length; ) {
    const [head, name] = matchAt(NAME, text, at) ?? [];
    if (head === undefined || name === undefined) {
      const advice = 'a value of several lines needs quotes';
      throw source.error(at, `a line of a .env file must be NAME=value; ${advice}`);
    }
    const from = at + head.length;
    const [whole = '', quoted] =
      matchAt(QUOTED, text, from) ?? matchAt(REST_OF_LINE, text, from) ?? [];
    const variable = (found: string): string => variableValue(source, at, found, known);
    const value =
      quoted === undefined
        ? plain(source, at, whole).replace(VARIABLE, variable)
        : unquoted(quoted, variable);
    if (source.options.variables === 'expand') known.set(name, value);
    yield { key: source.utf8(at, name), value: source.utf8(at, value), at };
    at = skip(text, from + whole.length);
  }
}

function plain(source: Source, at: number, line: string): string {
  if (/^[ \t]*["'`]/.test(line)) {
    throw source.error(at, 'the quote has no end, or more than a comment follows its end');
  }
  const comment = line.search(/[ \t]#/);
  const value = (comment < 0 ? line : line.slice(0, comment)).trim();
  if (value.includes('#')) source.note(at, 'a # without a space in front is a part of the value');
  return value;
}

function unquoted(quoted: string, variable: (found: string) => string): string {
  const inner = quoted.slice(1, -1).replace(/\r\n?/g, '\n');
  if (quoted.startsWith('`')) return inner;
  if (quoted.startsWith("'")) return inner.replaceAll("\\'", "'");
  return inner.replace(ESCAPE_OR_VARIABLE, (found) =>
    found.startsWith('$') ? variable(found) : (ESCAPES[found] ?? found),
  );
}

/** Compose and shells replace a variable; dotenv and `docker run` do not. */
function variableValue(
  source: Source,
  at: number,
  found: string,
  known: ReadonlyMap<string, string>,
): string {
  const { variables } = source.options;
  if (variables === 'keep') return found;
  if (variables === undefined) {
    // The message does not cite it, because it may be a part of a password.
    const reason = 'some programs read the $ in this value as a variable, and others as text';
    throw source.error(at, reason, choices('variables', 'keep', 'expand'));
  }
  const value = found === '$$' ? '$' : known.get(found.replace(/^\$\{?|\}$/g, ''));
  if (value !== undefined) return value;
  throw source.error(at, `no earlier line sets ${cited(found)}; single quotes keep it as text`);
}

function skip(text: string, at: number): number {
  return at + (matchAt(SKIPPED, text, at)?.[0].length ?? 0);
}

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at;
  return pattern.exec(text);
}
