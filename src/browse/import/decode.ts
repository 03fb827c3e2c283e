import { ImportError } from './source.ts';

/** Returns `length` bytes of a file from `offset`, or fewer at its end. */
export type ReadAt = (offset: number, length: number) => Uint8Array | Promise<Uint8Array>;

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** The encoding that a byte order mark names, or the zeros of a first character in ASCII. */
export function encodingOf([a, b, c, d]: Uint8Array): Encoding | 'utf-32' {
  if ((a === 0 && b === 0) || (c === 0 && d === 0)) return 'utf-32';
  if ((a === 0xff && b === 0xfe) || b === 0) return 'utf-16le';
  return (a === 0xfe && b === 0xff) || a === 0 ? 'utf-16be' : 'utf-8';
}

/** The longest character of both encodings. */
const CHARACTER_BYTES = 4;

/**
 * The text of a file in pieces, without its byte order mark. It replaces no byte.
 * @param lineAfter the line at the end of a text that follows the pieces so far
 * @throws ImportError
 */
export async function* decode(
  read: ReadAt,
  pieceBytes: number,
  lineAfter: (text: string) => number,
): AsyncGenerator<{ readonly text: string; readonly bytes: number; readonly isLast: boolean }> {
  const encoding = encodingOf(await read(0, CHARACTER_BYTES));
  if (encoding === 'utf-32') {
    throw new ImportError(1, 'the file is UTF-32, or no text: save it as UTF-8');
  }
  for (let offset = 0, isLast = false; !isLast; ) {
    const bytes = await read(offset, pieceBytes + CHARACTER_BYTES);
    isLast = bytes.length < pieceBytes + CHARACTER_BYTES;
    const length = isLast ? bytes.length : endOfCharacter(bytes, pieceBytes, encoding);
    const text = decodePiece(bytes.subarray(0, length), encoding, offset === 0, lineAfter);
    offset += length;
    yield { text, bytes: length, isLast };
  }
}

/** The first place from `at` on that is not inside a character. In UTF-16, `at` must be even. */
function endOfCharacter(bytes: Uint8Array, at: number, encoding: Encoding): number {
  if (encoding !== 'utf-8') {
    const high = bytes[encoding === 'utf-16le' ? at + 1 : at] as number;
    return (high & 0xfc) === 0xdc ? at + 2 : at;
  }
  let end = at;
  while (end < bytes.length && ((bytes[end] as number) & 0xc0) === 0x80) end++;
  return end;
}

function decodePiece(
  bytes: Uint8Array,
  encoding: Encoding,
  isFirst: boolean,
  lineAfter: (text: string) => number,
): string {
  const start = (length: number): string | null => {
    try {
      const decoder = new TextDecoder(encoding, { fatal: true, ignoreBOM: !isFirst });
      return decoder.decode(bytes.subarray(0, length), { stream: length < bytes.length });
    } catch (error) {
      if (error instanceof TypeError) return null;
      throw error;
    }
  };
  const text = start(bytes.length);
  if (text !== null) return text;
  // A decoder does not say where it failed.
  let [valid, invalid] = [0, bytes.length];
  while (invalid - valid > 1) {
    const middle = Math.floor((valid + invalid) / 2);
    if (start(middle) === null) invalid = middle;
    else valid = middle;
  }
  const advice = 'save the file as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8';
  const reason = `the text is not ${encoding.toUpperCase()}`;
  throw new ImportError(
    lineAfter(start(valid) ?? ''),
    encoding === 'utf-8' ? `${reason}; ${advice}` : `${reason}: the file is damaged`,
  );
}
