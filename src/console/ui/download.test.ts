import { expect, it } from 'vitest';
import { utf8 } from '../../shared/lib/bytes.ts';
import { fileNameOf } from './download.ts';

it.each([
  ['config/app.json', 'app.json'],
  ['config/color', 'color'],
  ['a/..\\..\\x y.txt', '_.._x_y.txt'],
  ['config/', 'value'],
  ['.profile', 'profile'],
  // A program or a page would run when the user opens the file.
  ['tools/update.exe', 'update.exe.txt'],
  ['report.HTML', 'report.HTML.txt'],
  ['sums.csv', 'sums.csv.txt'],
  ['page.xml', 'page.xml.txt'],
])('saves the value of %s as %s', (key, file) => {
  expect(fileNameOf(utf8(key))).toBe(file);
});
