import type { messages } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import { equalBytes } from '../../shared/lib/bytes.ts';
import type { Output, Part } from '../output.ts';

/** Whether the range has no end. */
export function isOpenEnd(end: Uint8Array): boolean {
  return end.length === 1 && end[0] === 0;
}

/** Prints what a role allows. */
export function printRole(out: Output, role: string, perm: readonly messages.Permission[]): void {
  out.line(`Role ${role}`);
  for (const [title, kind] of [
    ['KV Read:', 'READ'],
    ['KV Write:', 'WRITE'],
  ] as const) {
    out.line(title);
    for (const each of perm) {
      if ([kind, 'READWRITE'].includes(each.permType)) out.line('\t', ...rangeText(each));
    }
  }
}

function rangeText({ key, rangeEnd }: messages.Permission): Part[] {
  if (rangeEnd.length === 0) return [key];
  const range = isOpenEnd(rangeEnd)
    ? ['[', key, ', <open ended>']
    : ['[', key, ', ', rangeEnd, ')'];
  // The end of the empty prefix is the open end.
  const isPrefix = equalBytes(endOfPrefix(key), rangeEnd);
  return isPrefix ? [...range, ' (prefix ', key, ')'] : range;
}
