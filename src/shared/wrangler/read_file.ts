import { type ParseError, parse as parseJson, printParseErrorCode } from 'jsonc-parser';
import { parse as parseToml } from 'smol-toml';

/** Reads the files of a Worker's project as wrangler does. */

export const BYTE_ORDER_MARK = '\uFEFF';

/** Editors on Windows begin a file with the mark. @throws SyntaxError unless the file is UTF-8 */
export function withoutMark(text: string): string {
  if (text.includes('\0')) throw new SyntaxError('it is not UTF-8: save it in that encoding');
  return text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text;
}

/** @param path its ending selects TOML or JSON with comments @throws Error */
export function parseConfiguration<T extends object>(path: string, content: string): T {
  const text = withoutMark(content);
  if (path.endsWith('.toml')) return parseToml(text) as T;
  const errors: ParseError[] = [];
  const value: unknown = parseJson(text, errors, { allowTrailingComma: true });
  const [first] = errors;
  if (first === undefined) return Object(value);
  throw new SyntaxError(`${printParseErrorCode(first.error)} at offset ${first.offset}`);
}
