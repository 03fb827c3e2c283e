import { textOrNull, toHex } from '../../shared/lib/bytes.ts';

/**
 * Characters that a reader would not see, or that change what stands around them: control
 * characters, marks of direction, and spaces without width. The parts of an emoji may stay joined.
 */
const INVISIBLE =
  /((?![\t\n])(?!(?<=\p{Extended_Pictographic}|\ufe0f)\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/gu;

/** Bytes as a reader can tell them apart: text as text, anything else in hexadecimal digits. */
export function plainText(bytes: Uint8Array): string {
  const text = textOrNull(bytes);
  return text === null ? hexText(bytes) : text.replace(INVISIBLE, escaped);
}

export function hexText(bytes: Uint8Array): string {
  return `0x${toHex(bytes)}`;
}

function escaped(character: string): string {
  return `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`;
}

/** Shows a key or a value. It is never more than text, and its direction ends with it. */
export function Bytes({ bytes }: { readonly bytes: Uint8Array }) {
  const text = textOrNull(bytes);
  return text === null ? <span class="hex">{hexText(bytes)}</span> : <Text text={text} />;
}

/** Text with its invisible characters. */
export function Text({ text }: { readonly text: string }) {
  // Every second part is what the expression matches.
  const parts = text.split(INVISIBLE);
  return (
    <bdi>
      {parts.map((part, i) => (i % 2 === 0 ? part : <span class="escape">{escaped(part)}</span>))}
    </bdi>
  );
}

const numbers = new Intl.NumberFormat('en');

export function counted(count: number, one: string, many = `${one}s`): string {
  return `${numbers.format(count)} ${count === 1 ? one : many}`;
}

export function number(value: number): string {
  return numbers.format(value);
}

export function size(bytes: number): string {
  if (bytes < 1_024) return counted(bytes, 'byte');
  const power = Math.min(3, Math.floor(Math.log2(bytes) / 10));
  return `${(bytes / 1_024 ** power).toFixed(1)} ${['KiB', 'MiB', 'GiB'][power - 1]}`;
}

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1_000],
] as const;

const relative = new Intl.RelativeTimeFormat('en', { numeric: 'auto' });

/** "3 minutes ago". */
export function ago(atMs: number, nowMs = Date.now()): string {
  const [unit, ms] = UNITS.find(([, ms]) => Math.abs(nowMs - atMs) >= ms) ?? ['second', 1_000];
  return relative.format(Math.round((atMs - nowMs) / ms), unit);
}
