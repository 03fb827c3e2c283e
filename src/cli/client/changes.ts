import type { Change } from '../../shared/browse/changes.ts';
import { textOrNull } from '../../shared/lib/bytes.ts';
import type { Output, Part } from '../output.ts';

/** Prints a line for each change: `~ key  before -> after`. */
export function printChanges(out: Output, changes: readonly Change[]): void {
  for (const { key, before, after } of changes) {
    const old = before === null ? [] : [brief(before.value)];
    const now = after === null ? [] : [brief(after)];
    const sign = before === null ? '+' : after === null ? '-' : '~';
    const arrow = before === null || after === null ? [] : [' -> '];
    out.line(`${sign} `, key, '  ', ...old, ...arrow, ...now);
  }
}

const BRIEF_CHARACTERS = 60;

/** A value on one line. */
export function brief(value: Uint8Array): Part {
  const text = textOrNull(value);
  if (text === null) return `${value.length} bytes`;
  const line = text.replace(/\s+/g, ' ');
  return line.length <= BRIEF_CHARACTERS ? line : `${line.slice(0, BRIEF_CHARACTERS)}…`;
}
