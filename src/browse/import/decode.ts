import { ImportError, lineAt } from './source.ts';

/** The encoding that a byte order mark names, or the zeros of a first character in ASCII. */
export function encodingOf([a, b, c, d]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32' {
  if ((a === 0 && b === 0) || (c === 0 && d === 0)) return 'utf-32';
  if ((a === 0xff && b === 0xfe) || b === 0) return 'utf-16le';
  return (a === 0xfe && b === 0xff) || a === 0 ? 'utf-16be' : 'utf-8';
}

/** The text of a file, without its byte order mark. It replaces no byte. @throws ImportError */
export function decode(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  if (encoding === 'utf-32') {
    throw new ImportError(1, 'the file is UTF-32, or no text: save it as UTF-8');
  }
  const start = (length: number): string | null => {
    try {
      const decoder = new TextDecoder(encoding, { fatal: true, ignoreBOM: false });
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
  const before = start(valid) ?? '';
  const advice = 'save the file as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8';
  const reason = `the text is not ${encoding.toUpperCase()}`;
  throw new ImportError(
    lineAt(before, before.length),
    encoding === 'utf-8' ? `${reason}; ${advice}` : `${reason}: the file is damaged`,
  );
}
