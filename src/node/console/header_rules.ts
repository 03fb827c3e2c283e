import { must } from '../../shared/lib/assert.ts';

/** The headers of the paths that match. `*` stands for any text. */
interface Rule {
  readonly pattern: RegExp;
  readonly headers: [name: string, value: string][];
}

/**
 * Reads the headers of static files from a file `_headers`, so that they are the same as on the
 * platform. It has a path in each line without indentation, and below it the headers.
 */
export class HeaderRules {
  readonly #rules: readonly Rule[];

  constructor(text: string) {
    const rules: Rule[] = [];
    for (const line of text.split(/\r?\n/)) {
      const [, indent = '', content = ''] = /^(\s*)(.*?)\s*$/.exec(line) ?? [];
      if (content === '' || content.startsWith('#')) continue;
      if (indent === '') {
        rules.push({ pattern: patternOf(content), headers: [] });
        continue;
      }
      const colon = content.indexOf(':');
      const header = [content.slice(0, colon), content.slice(colon + 1).trim()] as const;
      must(rules.at(-1), 'a header is below a path').headers.push([...header]);
    }
    this.#rules = rules;
  }

  /** The headers of all rules that match. */
  headersOf(path: string): Record<string, string> {
    const matching = this.#rules.filter(({ pattern }) => pattern.test(path));
    return Object.fromEntries(matching.flatMap(({ headers }) => headers));
  }
}

function patternOf(path: string): RegExp {
  const parts = path.split('*').map((part) => part.replace(/[\\^$.+?()[\]{}|]/g, '\\$&'));
  return new RegExp(`^${parts.join('.*')}$`);
}
