import type { Duplex } from 'node:stream';
import { httpLimits } from '../../shared/config/http.ts';

const HEAD_END = /\n\r?\n/;

/**
 * Respells the first head of a connection in two ways that Go's server accepts and Node's parser
 * does not: a script may end its lines with a line feed alone, and curl leaves characters beyond
 * ASCII in a URL. It interprets no header, so Node's parser alone decides where a request ends.
 *
 * The parser would accept both forms only in a mode that also accepts ambiguous framing. If such a
 * URL comes in a later request, the front closes the connection, and curl repeats the request on a
 * new connection. A later head with bare line feeds gets 400.
 * @param done gets the connection paused, with all bytes still to be read unless it is late
 */
export function respellFirstHead(client: Duplex, done: (isLate: boolean) => void): void {
  let text = '';
  const onData = (bytes: Buffer): void => {
    const from = Math.max(text.length - 2, 0);
    text += bytes.toString('latin1');
    const end = HEAD_END.exec(text.slice(from));
    // The parser rejects a head that is too long, and another protocol at once.
    if (end === null && text.length <= httpLimits.headBytesMax && /^[\r\nA-Z]/.test(text)) return;
    const length = end === null ? 0 : from + end.index + end[0].length;
    stop();
    client.unshift(respell(text.slice(0, length)) + text.slice(length), 'latin1');
    done(false);
  };
  const stop = (): void => {
    clearTimeout(timer);
    client.pause().off('data', onData).off('end', onEnd).off('close', stop);
  };
  const onEnd = (): void => void client.end();
  const timer = setTimeout(() => {
    stop();
    done(true);
  }, httpLimits.headMs).unref();
  client.on('data', onData).on('end', onEnd).on('close', stop).resume();
}

function respell(head: string): string {
  const encode = (letter: string): string => `%${letter.charCodeAt(0).toString(16).toUpperCase()}`;
  return head
    .replace(/^.*/, (line) => line.replace(/[\x80-\xff]/g, encode))
    .replace(/\r?\n/g, '\r\n');
}
