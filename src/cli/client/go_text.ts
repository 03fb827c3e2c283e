import {
  enumSchema,
  type FieldSchema,
  isDefault,
  messageSchema,
} from '../../client/transport/schema.ts';
import { encodeBase64 } from '../../shared/api/base64.ts';
import { concatBytes, textOrNull, utf8 } from '../../shared/lib/bytes.ts';

/** Texts in the formats of Go, which etcdctl prints and reads. */

/** A message as Go's JSON: numbers without quotes, fields with their default value left out. */
export function messageJson(type: string, message: object): string {
  return `{${messageFields(type, message).join(',')}}`;
}

/** The fields of a message, for objects that Go builds around them. */
export function messageFields(type: string, message: object): string[] {
  const values = message as Readonly<Record<string, unknown>>;
  const fields = messageSchema(type).fields.filter(
    (each) => !isDefault(each, values[each.property]),
  );
  // Go wraps the alternatives of a response, and names their types.
  if (type === 'ResponseOp') {
    const field = fields[0] as FieldSchema;
    const name = field.property.replace('response', 'Response');
    return [`"Response":{"${name}":${valueJson(field, values[field.property])}}`];
  }
  return fields.map((field) => {
    const value = values[field.property];
    const text = field.repeated
      ? `[${(value as readonly unknown[]).map((each) => valueJson(field, each)).join(',')}]`
      : valueJson(field, value);
    return `"${field.name}":${text}`;
  });
}

function valueJson({ kind, type }: FieldSchema, value: unknown): string {
  if (kind === '@') return messageJson(type, value as object);
  if (kind === 'b') return `"${encodeBase64(value as Uint8Array)}"`;
  if (kind === 's') return textJson(value as string);
  if (kind === '#') return String(enumSchema(type).numberByName.get(value as string));
  return String(value);
}

/** A JSON string. Go escapes what HTML would interpret. */
export function textJson(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029]/g,
    (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

const ESCAPES: Readonly<Record<string, string>> = {
  '\x07': '\\a',
  '\b': '\\b',
  '\f': '\\f',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\v': '\\v',
  '"': '\\"',
  '\\': '\\\\',
};

/** A text in quotes, as by Go's %q. */
export function quoted(bytes: Uint8Array | string): string {
  const text = typeof bytes === 'string' ? bytes : textOrNull(bytes);
  if (text !== null) return `"${Array.from(text, quotedCharacter).join('')}"`;
  const characters = parts(bytes as Uint8Array).map((part) => {
    const character = textOrNull(part);
    return character === null ? byteText(part[0] ?? 0) : quotedCharacter(character);
  });
  return `"${characters.join('')}"`;
}

/** Each valid character of bytes that are only in part UTF-8, and each other byte. */
function parts(bytes: Uint8Array): Uint8Array[] {
  const found: Uint8Array[] = [];
  for (let i = 0; i < bytes.length; i += found.at(-1)?.length ?? 1) {
    const isValid = (n: number): boolean => textOrNull(bytes.subarray(i, i + n)) !== null;
    found.push(bytes.subarray(i, i + ([1, 2, 3, 4].find(isValid) ?? 1)));
  }
  return found;
}

function quotedCharacter(character: string): string {
  const known = ESCAPES[character];
  if (known !== undefined) return known;
  if (character === ' ' || /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u.test(character)) return character;
  const code = character.codePointAt(0) ?? 0;
  if (code < 0x80) return byteText(code);
  return code < 0x10000
    ? `\\u${code.toString(16).padStart(4, '0')}`
    : `\\U${code.toString(16).padStart(8, '0')}`;
}

function byteText(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, '0')}`;
}

const ESCAPE = /\\(x[\da-f]{2}|u[\da-f]{4}|U[\da-f]{8}|[0-7]{3}|.)/gis;

/** The bytes of a text in double quotes. @returns null if it is no such text */
export function unquoted(text: string): Uint8Array | null {
  if (!/^"(?:[^"\\\n]|\\.)*"$/.test(text)) return null;
  const inner = text.slice(1, -1);
  const parts: Uint8Array[] = [];
  let from = 0;
  for (const match of inner.matchAll(ESCAPE)) {
    const bytes = unescaped(match[1] ?? '');
    if (bytes === null) return null;
    parts.push(argumentBytes(inner.slice(from, match.index)), bytes);
    from = match.index + match[0].length;
  }
  return concatBytes([...parts, argumentBytes(inner.slice(from))]);
}

function unescaped(code: string): Uint8Array | null {
  const known = Object.keys(ESCAPES).find((each) => ESCAPES[each] === `\\${code}`);
  if (known !== undefined) return utf8(known);
  if (/^[0-7]{3}$/.test(code)) return Uint8Array.of(Number.parseInt(code, 8));
  const digits = Number.parseInt(code.slice(1), 16);
  if (Number.isNaN(digits)) return null;
  return code.startsWith('x') ? Uint8Array.of(digits) : utf8(String.fromCodePoint(digits));
}

/** The words of a line, of which some may be in quotes: see {@link argumentBytes}. */
export function words(line: string): string[] {
  const found = line.match(/"(?:[^"\\]|\\.)*"|'[^']*'|[^'" \t\r\n\f][^ \t\r\n\f]*/g) ?? [];
  return found.map((word) => {
    if (word.startsWith("'")) return word.slice(1, -1);
    const bytes = word.startsWith('"') ? unquoted(word) : null;
    return bytes === null ? word : argumentText(bytes);
  });
}

/** A surrogate without its partner stands for a byte that is not UTF-8, as in Python. */
const LONE_BYTE = 0xdc00;

/** The bytes as an argument of a command. */
export function argumentText(bytes: Uint8Array): string {
  return (
    textOrNull(bytes) ??
    parts(bytes)
      .map((part) => textOrNull(part) ?? String.fromCharCode(LONE_BYTE + (part[0] ?? 0)))
      .join('')
  );
}

/** The bytes of an argument. */
export function argumentBytes(text: string): Uint8Array {
  if (!/\p{Surrogate}/u.test(text)) return utf8(text);
  const characters = Array.from(text, (character) => {
    const byte = (character.codePointAt(0) ?? 0) - LONE_BYTE;
    return byte >= 0x80 && byte <= 0xff ? Uint8Array.of(byte) : utf8(character);
  });
  return concatBytes(characters);
}

/** A duration in Go's notation: `4.35ms`. */
export function durationText(ms: number): string {
  if (ms >= 1_000) return `${Number((ms / 1_000).toFixed(6))}s`;
  return ms >= 1 ? `${Number(ms.toFixed(3))}ms` : `${Number((ms * 1_000).toFixed(0))}µs`;
}

export { sizeText } from '../../shared/lib/size_text.ts';

/** A number with its noun: `1 key`, `1,204 keys`. */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}
