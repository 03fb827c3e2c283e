import { importLimits } from '../../shared/config/import.ts';
import { decode, type ReadAt } from './decode.ts';
import { ImportError, LINE_END, type TextPart } from './source.ts';

/** Divides a file into parts that can be read on their own, so that it need not fit in memory. */

export type Syntax = 'json' | 'yaml' | 'env';

/** In JSON, two objects follow one another without a comma only outside all lists and maps. */
const BETWEEN_OBJECTS = /\}[ \t]*[\r\n]\s*(?=\{)/g;

/**
 * JSON is divided between objects that begin on a new line. Any other file is one part.
 * @param syntaxOf gets the start of the text @throws ImportError
 */
export async function* partsOf(
  read: ReadAt,
  syntaxOf: (text: string) => Syntax,
  partBytes: number,
): AsyncGenerator<TextPart & { readonly syntax: Syntax; readonly isLast: boolean }> {
  let [open, openBytes, firstLine] = ['', 0, 1];
  let syntax: Syntax | undefined;
  const lineAfter = (text: string): number => firstLine + lineEnds(open + text);
  for await (const { text, bytes, isLast } of decode(read, partBytes, lineAfter)) {
    syntax ??= syntaxOf(text);
    const end = isLast ? text.length : syntax === 'json' ? lastBoundary(text) : 0;
    openBytes += bytes;
    checkSize(openBytes, syntax, firstLine);
    if (end === 0 && !isLast) {
      open += text;
      continue;
    }
    const part = { text: open + text.slice(0, end), firstLine, syntax, isLast };
    [open, openBytes] = [text.slice(end), text.length - end];
    if (!isLast) firstLine += lineEnds(part.text);
    yield part;
  }
}

function lastBoundary(text: string): number {
  let end = 0;
  for (const { index, 0: found } of text.matchAll(BETWEEN_OBJECTS)) end = index + found.length;
  return end;
}

function lineEnds(text: string): number {
  return text.match(LINE_END)?.length ?? 0;
}

function checkSize(bytes: number, syntax: Syntax, line: number): void {
  const most = syntax === 'yaml' ? importLimits.yamlBytesMax : importLimits.wholeBytesMax;
  if (bytes > most) throw tooLarge(line, `${most / 2 ** 20} MiB`);
}

export function tooLarge(line: number, limit: string): ImportError {
  return new ImportError(
    line,
    `a list, a map, YAML or a .env file is read whole, and may have ${limit}: divide the file, or ` +
      `give each key a line of JSON, which has no limit (for a list: jq -c '.[]')`,
  );
}
