import { textOrNull, utf8 } from '../shared/lib/bytes.ts';

/** A stream that takes output. */
export interface Sink {
  readonly isTTY?: boolean;
  readonly writableNeedDrain?: boolean;
  write(chunk: Uint8Array): unknown;
  once?(event: 'drain', listener: () => void): unknown;
}

/** Text of the program, or bytes from a cluster. */
export type Part = string | Uint8Array;

const LINE_END = utf8('\n');
const FLUSH_BYTES = 64 * 1024;

/**
 * Prints lines. On a terminal, characters that would control it are escaped; elsewhere all bytes
 * stay as they are.
 */
export class Output {
  readonly isTerminal: boolean;
  readonly #sink: Sink;
  readonly #flushBytes: number;
  #parts: Uint8Array[] = [];
  #size = 0;

  /** @param flushBytes how much to gather; 0: each line is printed at once */
  constructor(sink: Sink, flushBytes = FLUSH_BYTES) {
    this.#sink = sink;
    this.#flushBytes = flushBytes;
    this.isTerminal = sink.isTTY === true;
  }

  /** Prints a line, at the latest at the next flush. */
  line(...parts: readonly Part[]): void {
    for (const part of parts) this.part(part);
    this.#add(LINE_END);
    if (this.#size > this.#flushBytes) this.flush();
  }

  /** Prints a part without a line end, at the latest at the next flush. */
  part(part: Part): void {
    this.#add(this.isTerminal ? utf8(visible(part)) : typeof part === 'string' ? utf8(part) : part);
  }

  /** Prints text without a line end, at once. */
  text(text: string): void {
    this.#add(utf8(text));
    this.flush();
  }

  flush(): void {
    if (this.#size > 0) this.#sink.write(Buffer.concat(this.#parts));
    this.#parts = [];
    this.#size = 0;
  }

  /** Waits for a slow reader of a pipe. Otherwise long output would pile up in memory. */
  async drained(): Promise<void> {
    const sink = this.#sink;
    if (sink.writableNeedDrain) await new Promise<void>((resolve) => sink.once?.('drain', resolve));
  }

  #add(bytes: Uint8Array): void {
    this.#parts.push(bytes);
    this.#size += bytes.length;
  }
}

/**
 * Characters by which a text controls a terminal or changes the order of its letters. Line ends and
 * tabs are harmless.
 */
const CONTROLS =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what it looks for
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** The text with escapes in place of control characters. Bytes that are not UTF-8 become `\xff`. */
export function visible(part: Part): string {
  const text = typeof part === 'string' ? part : textOrNull(part);
  if (text !== null) return text.replace(CONTROLS, escaped);
  return Array.from(part as Uint8Array, (byte) =>
    byte > 0x1f && byte < 0x7f ? String.fromCharCode(byte) : hexOf(byte),
  ).join('');
}

function escaped(character: string): string {
  const code = character.charCodeAt(0);
  return code < 0x80 ? hexOf(code) : `\\u${code.toString(16).padStart(4, '0')}`;
}

function hexOf(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, '0')}`;
}

/** Each byte as `\x61`, like `--hex` of etcdctl. */
export function hexText(bytes: Uint8Array): string {
  return Array.from(bytes, hexOf).join('');
}
