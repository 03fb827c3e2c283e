import { expect, it } from 'vitest';
import { runChild } from './child.ts';
import { batchArgument } from './windows_child.ts';

it.each([
  ['--flag', '--flag'],
  ['', '""'],
  ['a & b', '"a & b"'],
  ['say "hi"', '"say ""hi"""'],
  ['C:\\a\\', '"C:\\a\\\\"'],
  ['5%', '"5%%cd:~,%"'],
])('quotes %j for a batch file', (text, quoted) => {
  expect(batchArgument(text)).toBe(quoted);
});

it.runIf(process.platform === 'win32')('starts npm, which is a batch file', async () => {
  expect(await runChild(['npm', '-v'], {}, new AbortController().signal)).toBe(0);
});
