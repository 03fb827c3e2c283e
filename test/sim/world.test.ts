import { expect, test } from 'vitest';
import { limits } from '../../src/shared/config.ts';
import { simulate } from './simulation.ts';

const OPTIONS = { size: 3, profile: null, print: null };

test('a run is deterministic for a seed and differs between seeds', async () => {
  const first = await simulate({ ...OPTIONS, seed: 11 });
  const again = await simulate({ ...OPTIONS, seed: 11 });
  const other = await simulate({ ...OPTIONS, seed: 12 });
  expect(again.traceHash).toBe(first.traceHash);
  expect(again.events).toBe(first.events);
  expect(other.traceHash).not.toBe(first.traceHash);
});

test('printing the trace does not change the run', async () => {
  const lines: string[] = [];
  const silent = await simulate({ ...OPTIONS, seed: 13 });
  const printed = await simulate({ ...OPTIONS, seed: 13, print: (line) => lines.push(line) });
  expect(printed.traceHash).toBe(silent.traceHash);
  expect(lines).toHaveLength(printed.events);
});

test('a run restores the limits', async () => {
  const before = { ...limits };
  await simulate({ ...OPTIONS, seed: 14 });
  expect({ ...limits }).toEqual(before);
});
