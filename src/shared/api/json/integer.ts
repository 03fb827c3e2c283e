import { kindOf, mismatch } from './kind.ts';
import { scanValue, skipBlanks, unexpectedCharacter } from './scan.ts';

export type IntegerKind = 'int64' | 'uint64' | 'int32' | 'uint32' | 'uint8';

const RANGES: Readonly<Record<IntegerKind, readonly [min: bigint, max: bigint]>> = {
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
  int32: [-(2n ** 31n), 2n ** 31n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
  uint8: [0n, 255n],
};

const NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/** Longer integers are out of range for every type. */
const DIGITS_MAX = 20;

/**
 * Parses an integer from the text of a JSON value or from the content of a string.
 * @param goType the name for error texts
 * @throws EtcdError with Go's text
 */
export function integerOf(raw: string, kind: IntegerKind, goType: string): bigint {
  const number = NUMBER.test(raw) ? raw : numberIn(raw, goType);
  if (number === null) return 0n;
  const value = wholeNumberOf(number);
  const [min, max] = RANGES[kind];
  if (value === null || value < min || value > max) throw mismatch(`number ${number}`, goType);
  return value;
}

/**
 * The exact value of a JSON number in any form, such as `15`, `15.0` or `1.5e1`, as in etcd 3.6.
 * Null for a fraction, for more digits than 64 bits need, and for any other text.
 */
export function wholeNumberOf(text: string): bigint | null {
  const [, sign, whole, fraction = '', exponent = '0'] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return null;
  const digits = whole + fraction;
  const first = digits.search(/[1-9]/);
  if (first < 0) return 0n;
  // A regular expression for zeros at the end would take quadratic time.
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  const point = whole.length + Number(exponent);
  if (point < end || point - first > DIGITS_MAX) return null;
  return BigInt(sign + digits.slice(first, end).padEnd(point - first, '0'));
}

/** Returns the JSON text if all of it is a number; null for `null`. */
function numberIn(raw: string, goType: string): string | null {
  const start = skipBlanks(raw, 0);
  const { end } = scanValue(raw, start, 'unexpected end of JSON input');
  const rest = skipBlanks(raw, end);
  if (rest < raw.length) throw unexpectedCharacter(raw, rest, 'after top-level value');
  if (raw[start] === 'n') return null;
  const what = kindOf(raw, start);
  if (what !== 'number') throw mismatch(what, goType);
  return raw.slice(start, end);
}
