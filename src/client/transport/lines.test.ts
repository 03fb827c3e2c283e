import { expect, it, vi } from 'vitest';
import { utf8 } from '../../shared/lib/bytes.ts';
import { readLines } from './lines.ts';

async function linesOf(...chunks: string[]): Promise<string[]> {
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      for (const chunk of chunks) controller.enqueue(utf8(chunk));
      controller.close();
    },
  });
  const lines: string[] = [];
  for await (const line of readLines(body)) lines.push(line);
  return lines;
}

it('joins a line from its chunks, and leaves out blank ones', async () => {
  expect(await linesOf('\n', '\na', 'b\n\n \nc', '\n', '\nd')).toEqual(['ab', 'c', 'd']);
});

it('does no work for each blank line behind the response to a lock', async () => {
  using trim = vi.spyOn(String.prototype, 'trim');
  const lines = await linesOf(`{}${'\n'.repeat(65_536)}`);
  expect(trim.mock.calls.length).toBeLessThan(10);
  expect(lines).toEqual(['{}']);
});
