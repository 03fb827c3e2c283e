import type { Readable, Writable } from 'node:stream';
import { limits } from '../../shared/config.ts';

const NEWLINE = 0x0a;

/**
 * Pipes a stream of messages with one write, and so one HTTP chunk, for each line. Some clients
 * parse chunks instead of lines, and reads from a socket do not keep the member's chunks.
 */
export function relayLines(from: Readable, to: Writable): void {
  const held: Buffer[] = [];
  let lineBytes = 0;
  from.on('data', (bytes: Buffer) => {
    for (let start = 0; start < bytes.length; ) {
      const end = bytes.indexOf(NEWLINE, start) + 1 || bytes.length;
      const isWhole = bytes[end - 1] === NEWLINE;
      held.push(bytes.subarray(start, end));
      lineBytes = isWhole ? 0 : lineBytes + end - start;
      start = end;
      const isDue = isWhole || lineBytes > limits.streamChunkBytesMax;
      if (isDue && !to.write(Buffer.concat(held.splice(0)))) from.pause();
    }
  });
  to.on('drain', () => from.resume());
  // An error, the last message of a stream, has no newline.
  from.on('end', () => to.end(Buffer.concat(held)));
}
