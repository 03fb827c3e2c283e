import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Output } from './output.ts';

/** What a sink gets for a line. */
function printed(isTTY: boolean, ...parts: (string | Uint8Array)[]): Buffer {
  const chunks: Uint8Array[] = [];
  const output = new Output({ isTTY, write: (chunk) => chunks.push(chunk) });
  output.line(...parts);
  output.flush();
  return Buffer.concat(chunks);
}

const control = Buffer.from('\x1b]0;title\x07 \x9b31m \u202eright');

it('gives scripts the bytes as they are', () => {
  expect(printed(false, control)).toEqual(Buffer.concat([control, Buffer.from('\n')]));
  expect(printed(false, Uint8Array.of(0xff, 0))).toEqual(Buffer.from([0xff, 0, 0x0a]));
});

it('lets no value control a terminal', () => {
  const text = printed(true, control).toString();
  expect(text).toBe('\\x1b]0;title\\x07 \\u009b31m \\u202eright\n');
  expect(printed(true, control.toString()).toString()).toBe(text);
  expect(printed(true, Uint8Array.of(0x61, 0xff, 0x1b)).toString()).toBe('a\\xff\\x1b\n');
  expect(printed(true, 'ein Wort\n\tüber Zeilen').toString()).toBe('ein Wort\n\tüber Zeilen\n');
});

it('waits until a pipe has taken what was printed', async () => {
  const pipe = new PassThrough({ highWaterMark: 1 });
  const out = new Output(pipe, 0);
  out.line('more than the pipe holds');
  const drained = out.drained().then(() => 'drained');
  expect(await Promise.race([drained, setImmediate('waiting')])).toBe('waiting');
  pipe.resume();
  expect(await drained).toBe('drained');
});
