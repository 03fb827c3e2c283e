import { KINDS, type Summary } from '../../browse/summary.ts';
import { textOrNull } from '../../shared/lib/bytes.ts';
import { type Losses, notesOf } from '../../shared/records/ended_leases.ts';
import type { Change } from '../../shared/records/record.ts';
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

/** Prints the first changes of each kind. */
export function printSummary(out: Output, { shown, counts }: Summary): void {
  for (const kind of KINDS) {
    printChanges(out, shown[kind]);
    const more = counts[kind] - shown[kind].length;
    if (more > 0) out.line(`and ${more.toLocaleString('en')} more to ${kind}; --dry-run lists all`);
  }
}

export function printLosses(out: Output, losses: Losses): void {
  for (const note of notesOf(losses)) out.line(`note: ${note}`);
}

const BRIEF_CHARACTERS = 60;

/** A value on one line. */
export function brief(value: Uint8Array): Part {
  const text = textOrNull(value);
  if (text === null) return `${value.length} bytes`;
  const line = text.replace(/\s+/g, ' ');
  return line.length <= BRIEF_CHARACTERS ? line : `${line.slice(0, BRIEF_CHARACTERS)}…`;
}
