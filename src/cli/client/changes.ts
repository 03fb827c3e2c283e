import { KINDS, type Summary } from '../../browse/summary.ts';
import { equalBytes, textOrNull } from '../../shared/lib/bytes.ts';
import { type Losses, notesOf } from '../../shared/records/ended_leases.ts';
import { type Change, deadlineOf, hasLease, type KeyRecord } from '../../shared/records/record.ts';
import type { KeyInBoth } from '../../shared/records/record_reader.ts';
import type { Output, Part } from '../output.ts';

/** Prints a line for each change: `~ key  before -> after`. */
export function printChanges(out: Output, changes: readonly Change[], suffix = ''): void {
  for (const { key, before, after } of changes) {
    const old = before === null ? [] : [brief(before.value)];
    const now = after === null ? [] : [brief(after)];
    const sign = before === null ? '+' : after === null ? '-' : '~';
    const arrow = before === null || after === null ? [] : [' -> '];
    out.line(`${sign} `, key, '  ', ...old, ...arrow, ...now, suffix);
  }
}

/** The same for two versions of a record, with what else differs. Equal ones print nothing. */
export function printDifference(out: Output, { before, after }: KeyInBoth<KeyRecord>): void {
  const { key } = before ?? after ?? {};
  const details = Object.entries(DETAILS).flatMap(([name, of]) => {
    const [old = 'none', now = 'none'] = before && after ? [of(before), of(after)] : [];
    return old === now ? [] : `  ${name}: ${old} -> ${now}`;
  });
  const isSame = before && after && details.length === 0 && equalBytes(before.value, after.value);
  if (key && !isSame)
    printChanges(out, [{ key, before, after: after?.value ?? null }], details.join(''));
}

const DETAILS: Record<string, (record: KeyRecord) => string | undefined> = {
  metadata: ({ metadata }) => metadata?.json,
  deadline(record) {
    const atMs = deadlineOf(record);
    return atMs === undefined ? undefined : new Date(atMs).toISOString();
  },
  lease: (record) => (hasLease(record) ? record.lease.toString(16) : undefined),
};

/** Prints the first changes of each kind. */
export function printSummary(out: Output, { shown, counts }: Summary): void {
  for (const kind of KINDS) {
    printChanges(out, shown[kind]);
    const more = counts[kind] - shown[kind].length;
    if (more > 0) out.line(`and ${more.toLocaleString('en')} more to ${kind}; --dry-run lists all`);
  }
}

export function printLosses(out: Output, losses: Losses): void {
  printNotes(out, notesOf(losses));
}

export function printNotes(out: Output, notes: readonly string[]): void {
  for (const note of notes) out.line(`note: ${note}`);
}

const BRIEF_CHARACTERS = 60;

/** A value on one line. */
export function brief(value: Uint8Array): Part {
  const text = textOrNull(value);
  if (text === null) return `${value.length} bytes`;
  const line = text.replace(/\s+/g, ' ');
  return line.length <= BRIEF_CHARACTERS ? line : `${line.slice(0, BRIEF_CHARACTERS)}…`;
}
