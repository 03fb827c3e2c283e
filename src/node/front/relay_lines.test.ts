import { once } from 'node:events';
import { Readable, Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { limits } from '../../shared/config.ts';
import { relayLines } from './relay_lines.ts';

/** The writes to a slow client. */
async function relayed(reads: readonly string[]): Promise<string[]> {
  const writes: string[] = [];
  const client = new Writable({
    highWaterMark: 1,
    write: (bytes, _encoding, done) => {
      writes.push(String(bytes));
      setImmediate(done);
    },
  });
  relayLines(Readable.from(reads.map((text) => Buffer.from(text))), client);
  await once(client, 'finish');
  return writes;
}

it('writes each line by itself, however it has arrived', async () => {
  const writes = await relayed(['a\nb\nc', 'c', 'c\n\n', 'err', 'or']);
  expect(writes).toEqual(['a\n', 'b\n', 'ccc\n', '\n', 'error']);
});

it('holds no more of a line than the limit', async () => {
  const most = limits.streamChunkBytesMax;
  const writes = await relayed(['a'.repeat(most), 'a', 'a', 'a\nb', 'bb']);
  expect(writes.map(({ length }) => length)).toEqual([most + 1, 1, 2, 3]);
});
