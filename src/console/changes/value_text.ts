import { commonEnd, firstDifference } from '../../browse/changed_part.ts';
import { textOrNull } from '../../shared/lib/bytes.ts';
import { hexLines, indentJson } from '../ui/format.ts';
import { hexText, plainText } from '../ui/text.tsx';
import { type Excerpt, isWhole } from './listed_change.ts';

/** Values as text that a reader can compare. */

const LINE_CHARACTERS = 120;
const HEX_BYTES = 24;
const COMPARED_HEX_BYTES = 16 * 1024;

/** The beginning of a value in one line. */
export function lineOf(value: Excerpt): string {
  const text = readable(value);
  if (text === null) {
    return hexText(value.bytes.subarray(0, HEX_BYTES)) + (value.size > HEX_BYTES ? '…' : '');
  }
  const line = text.slice(0, 4 * LINE_CHARACTERS).replace(/\s+/g, ' ');
  const isAll = isWhole(value) && text.length <= 4 * LINE_CHARACTERS;
  return isAll && line.length <= LINE_CHARACTERS ? line : `${line.slice(0, LINE_CHARACTERS)}…`;
}

/** What differs between two values, and some text that is before it in both. */
export interface ChangedPart {
  readonly same: string;
  readonly old: string;
  readonly now: string;
}

/** Shorter values are shown whole. */
const WHOLE_CHARACTERS = 24;
const PART_CHARACTERS = 40;

/** The change of a value in one line: of long values only the words that differ. */
export function changedPart(before: Excerpt | null, after: Excerpt | null): ChangedPart {
  const [old, now] = [before, after].map((value) => (value === null ? '' : lineOf(value)));
  if (!old || !now || Math.max(old.length, now.length) <= WHOLE_CHARACTERS) {
    return { same: '', old: old ?? '', now: now ?? '' };
  }
  const lines = [before, after].map((value) => (value && fullLineOf(value)) ?? '');
  const [first = '', second = ''] = lines;
  const { start, from } = firstDifference(first, second);
  const end = commonEnd(first.slice(start), second.slice(start));
  const [oldPart, newPart] = lines.map((line) => shortened(line.slice(start, line.length - end)));
  return {
    same: `${from > 0 ? '…' : ''}${first.slice(from, start)}`,
    old: oldPart ?? '',
    now: newPart ?? '',
  };
}

function fullLineOf(value: Excerpt): string {
  const text = readable(value);
  return text === null ? hexText(value.bytes) : text.replace(/\s+/g, ' ');
}

function shortened(text: string): string {
  return text.length <= PART_CHARACTERS ? text : `${text.slice(0, PART_CHARACTERS)}…`;
}

/**
 * Two values in the same form: JSON with its line breaks, or other text, or lines of hexadecimal
 * digits if one of them is not text.
 */
export function comparable(before: Excerpt | null, after: Excerpt | null): [string, string] {
  const both = [before, after];
  const texts = both.map((value) => (value === null ? '' : readable(value)));
  const isText = texts.every((text) => text !== null);
  if (!isText) {
    const [old = '', now = ''] = both.map((value) => hexOf(value));
    return [old, now];
  }
  const indented = texts.map((text) => (text === '' ? '' : indentJson(text)));
  const isJson = indented.every((text) => text !== null);
  const [old = '', now = ''] = (isJson ? indented : texts).map(withEscapes);
  return [old, now];
}

function hexOf(value: Excerpt | null): string {
  return value === null ? '' : hexLines(value.bytes.subarray(0, COMPARED_HEX_BYTES));
}

function withEscapes(text: string): string {
  return plainText(new TextEncoder().encode(text));
}

/** @returns null if the value is not text */
function readable({ bytes, size }: Excerpt): string | null {
  // The end of an excerpt may be inside a character.
  const cutMax = bytes.length < size ? 3 : 0;
  for (let cut = 0; cut <= cutMax; cut++) {
    const text = textOrNull(bytes.subarray(0, bytes.length - cut));
    if (text !== null) return text;
  }
  return null;
}
