import { expect, it, onTestFinished, vi } from 'vitest';
import { must } from '../../shared/lib/assert.ts';
import { findProcess, isAlive } from './process.ts';

it('recognizes a process on macOS after a change of the time zone', () => {
  const platform = vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin');
  onTestFinished(() => {
    platform.mockRestore();
    vi.unstubAllEnvs();
  });
  vi.stubEnv('TZ', 'CET-1');
  const id = must(findProcess(process.pid), 'this process runs');
  vi.stubEnv('TZ', 'EST5');
  expect(isAlive(id)).toBe(true);
});
