import { Base64Error, decodeBase64 } from '../../shared/api/base64.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import type { Expiry, Metadata } from '../../shared/records/record.ts';

/** The ways to read a file. Without an option the file decides, or is refused. */
export const OPTIONS = {
  format: {
    export: 'an export of edgetcd',
    etcdctl: 'the JSON of etcdctl get',
    consul: 'an export of Consul',
    kv: 'a bulk file of Workers KV',
    json: 'a JSON map',
    yaml: 'a YAML map',
    env: 'a .env file',
  },
  nested: {
    keys: 'a key for each inner value, such as a/b',
    json: 'one key with JSON as its value',
  },
  variables: {
    keep: 'the text as it stands',
    expand: 'the value that an earlier line sets',
  },
} as const;

export type Option = keyof typeof OPTIONS;
export type Format = keyof typeof OPTIONS.format;
export type ImportOptions = { readonly [Name in Option]?: keyof (typeof OPTIONS)[Name] } & {
  /** Stands in front of each key. */
  readonly prefix?: Uint8Array;
};

/** A value of an option that would decide how to read a file. */
export interface Choice {
  readonly option: Option;
  readonly value: string;
  readonly meaning: string;
}

export function choices<Name extends Option>(
  option: Name,
  ...values: readonly (keyof (typeof OPTIONS)[Name] & string)[]
): Choice[] {
  return values.map((value) => ({ option, value, meaning: String(OPTIONS[option][value]) }));
}

/** A file cannot be read, or has several meanings. */
export class ImportError extends Error {
  override readonly name = 'ImportError';
  readonly line: number;
  readonly choices: readonly Choice[];

  constructor(line: number, reason: string, choices: readonly Choice[] = []) {
    super(`line ${line}: ${reason}`);
    this.line = line;
    this.choices = choices;
  }
}

/** A key of a file. */
export interface Entry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Its offset in the text. */
  readonly at: number;
  readonly expiry?: Expiry | undefined;
  readonly metadata?: Metadata | undefined;
}

const BLOCK_BYTES = 64 * 1024;
const encoder = new TextEncoder();

export const LINE_END = /\r\n?|\n/g;

/** The text of a file, or of some of its objects. */
export interface TextPart {
  readonly text: string;
  readonly firstLine: number;
}

/** A text, and what its readers have to say about places in it. */
export class Source {
  readonly text: string;
  readonly options: ImportOptions;
  readonly #firstLine: number;
  readonly #notes: Notes;
  #lineEnds: number[] | null = null;
  #block = new Uint8Array(BLOCK_BYTES);
  #used = 0;

  constructor({ text, firstLine }: TextPart, options: ImportOptions, notes = new Notes()) {
    this.text = text;
    this.options = options;
    this.#firstLine = firstLine;
    this.#notes = notes;
  }

  lineAt(at: number): number {
    this.#lineEnds ??= Array.from(this.text.matchAll(LINE_END), ({ index }) => index);
    let [low, high] = [0, this.#lineEnds.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#lineEnds[middle] as number) < at) low = middle + 1;
      else high = middle;
    }
    return this.#firstLine + low;
  }

  error(at: number, reason: string, ways?: readonly Choice[]): ImportError {
    return new ImportError(this.lineAt(at), reason, ways);
  }

  /** Records something that the cluster will not have as the file has it. */
  note(at: number, text: string): void {
    this.#notes.add(this.lineAt(at), at, text);
  }

  /** Notes an entry that is left out, or another sign that the file may mean further keys. */
  noteGap(at: number, text: string): void {
    this.note(at, text);
    this.markGap(at, text);
  }

  /** The same for a sign that matters only to an import that deletes keys. */
  markGap(at: number, text: string): void {
    this.#notes.gap ??= `line ${this.lineAt(at)}: ${text}`;
  }

  /** @throws ImportError where an encoder would write a replacement character */
  utf8(at: number, text: string): Uint8Array {
    if (/\p{Surrogate}/u.test(text)) {
      throw this.error(at, 'the text has half of a surrogate pair, which UTF-8 cannot hold');
    }
    if (text.length > BLOCK_BYTES / 16) return utf8(text);
    // A character takes at most three bytes.
    return this.#take(encoder.encodeInto(text, this.#room(3 * text.length)).written);
  }

  /** Accepts it without its padding, too. @throws ImportError */
  base64(at: number, text: string, what: string, ways?: readonly Choice[]): Uint8Array {
    const digits = text.replace(/\s/g, '');
    try {
      return this.#packed(decodeBase64(digits.padEnd(4 * Math.ceil(digits.length / 4), '=')));
    } catch (error) {
      if (error instanceof Base64Error) throw this.error(at, `${what} must be base64`, ways);
      throw error;
    }
  }

  /** A buffer of its own takes more memory than a usual key or value, so these share blocks. */
  #packed(bytes: Uint8Array): Uint8Array {
    if (bytes.length > BLOCK_BYTES / 16) return bytes;
    this.#room(bytes.length).set(bytes);
    return this.#take(bytes.length);
  }

  /** The free part of a block, with at least so many bytes. */
  #room(bytes: number): Uint8Array {
    if (this.#used + bytes > BLOCK_BYTES) {
      this.#block = new Uint8Array(BLOCK_BYTES);
      this.#used = 0;
    }
    return this.#block.subarray(this.#used);
  }

  #take(bytes: number): Uint8Array {
    this.#used += bytes;
    return this.#block.subarray(this.#used - bytes, this.#used);
  }
}

/** A file in which each key has fields of its own would fill the screen. */
const NOTES_MAX = 20;

/** The notes about a file. Each text appears once, with its first line. */
export class Notes {
  /** The first sign that the keys which were read are not all keys that the file means. */
  gap: string | null = null;
  readonly #all = new Map<string, { readonly line: number; readonly at: number; count: number }>();
  #others = 0;

  add(line: number, at: number, text: string): void {
    const note = this.#all.get(text);
    if (note !== undefined) note.count++;
    else if (this.#all.size < NOTES_MAX) this.#all.set(text, { line, at, count: 1 });
    else this.#others++;
  }

  get texts(): string[] {
    const all = [...this.#all].sort(([, a], [, b]) => a.line - b.line || a.at - b.at);
    const shown = all.map(([text, { line, count }]) => {
      const more = count === 1 ? '' : ` and ${(count - 1).toLocaleString('en')} more`;
      return `line ${line}${more}: ${text}`;
    });
    return this.#others > 0 ? [...shown, `${this.#others} more notes`] : shown;
  }
}

/** A part of a file for a message. */
export function cited(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}
