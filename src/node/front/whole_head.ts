import type { Duplex } from 'node:stream';
import { httpLimits } from '../../shared/config/http.ts';

/** A line may end with a line feed alone: RFC 9112 allows it, and Go's server accepts it. */
const HEAD_END = /\r?\n\r?\n/;

/**
 * Reads until the head of a request is complete. Closes a connection that ends before.
 * @param client paused, before and after the call
 * @param first the bytes of the head that have been read
 */
export function readHead(client: Duplex, first: Buffer, done: (bytes: Buffer) => void): void {
  let text = first.toString('latin1');
  const isComplete = (from: number): boolean => HEAD_END.test(text.slice(Math.max(from - 3, 0)));
  const finish = (): void => {
    client.pause().off('data', onData).off('end', onEnd);
    clearTimeout(timer);
    done(Buffer.from(text, 'latin1'));
  };
  const onData = (bytes: Buffer): void => {
    const from = text.length;
    text += bytes.toString('latin1');
    // The parser of the complete head rejects one that is too long.
    if (isComplete(from) || text.length > httpLimits.headBytesMax) finish();
  };
  const onEnd = (): void => void client.end();
  if (isComplete(0)) return done(first);
  const timer = setTimeout(() => client.destroy(), httpLimits.headMs).unref();
  client.on('data', onData).on('end', onEnd).resume();
}

/**
 * Returns the request with the line ends of RFC 9112 and an ASCII target: curl does not encode the
 * other characters of a URL.
 */
export function normalizeHead(bytes: Buffer): Buffer {
  const text = bytes.toString('latin1', 0, httpLimits.headBytesMax);
  const end = HEAD_END.exec(text);
  if (end === null) return bytes;
  const head = text.slice(0, end.index + end[0].length);
  const [first = '', ...lines] = head.split(/\r?\n/);
  const target = first.replace(/[\x80-\xff]/g, (letter) => encodeByte(letter.charCodeAt(0)));
  const usual = [target, ...lines].join('\r\n');
  if (usual === head) return bytes;
  return Buffer.concat([Buffer.from(usual, 'latin1'), bytes.subarray(head.length)]);
}

function encodeByte(byte: number): string {
  return `%${byte.toString(16).toUpperCase()}`;
}
