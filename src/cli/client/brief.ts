import { characterStart, firstDifference } from '../../browse/changed_part.ts';
import { equalBytes, textOrNull } from '../../shared/lib/bytes.ts';

/** Values on one line, for lists of changes. */

const BRIEF_CHARACTERS = 60;

/** The beginning of a value. */
export function brief(value: Uint8Array): string {
  const text = textOrNull(value);
  return text === null ? `${value.length} bytes` : excerpt(oneLine(text), 0);
}

/** `before -> after`. Long values begin near their first difference, so the two sides differ. */
export function briefChange(before: Uint8Array, after: Uint8Array): string {
  const [old, now] = [textOrNull(before), textOrNull(after)];
  if (equalBytes(before, after) || (old === null) !== (now === null)) {
    return `${brief(before)} -> ${brief(after)}`;
  }
  if (old === null || now === null) {
    const [first, second] = excerpts(hexOf(before), hexOf(after), 2);
    return `${brief(before)} (${first}) -> ${brief(after)} (${second})`;
  }
  const [first, second] = [oneLine(old), oneLine(now)];
  const isOnlySpace = first.trim() === second.trim();
  return (isOnlySpace ? excerpts(spelled(old), spelled(now)) : excerpts(first, second)).join(
    ' -> ',
  );
}

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

function oneLine(text: string): string {
  return text.replace(/\s+/g, ' ');
}

/** In quotes, with an escape for all white space but blanks. */
function spelled(text: string): string {
  const escaped = (space: string) => `\\u${space.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(text).replace(/[^\S ]/g, escaped);
}

/** @param unit how many characters belong together, such as the two digits of a byte */
function excerpts(old: string, now: string, unit = 1): string[] {
  if (Math.max(old.length, now.length) <= BRIEF_CHARACTERS) return [old, now];
  // A reader would not see a blank in front, and must find the difference behind it.
  const lines = [old.trimStart(), now.trimStart()] as const;
  const { from } = firstDifference(...lines);
  return lines.map((line) => excerpt(line, from - (from % unit)));
}

function excerpt(line: string, from: number): string {
  const to = characterStart(line, from + BRIEF_CHARACTERS);
  return `${from > 0 ? '…' : ''}${line.slice(from, to)}${to < line.length ? '…' : ''}`;
}
