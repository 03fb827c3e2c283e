import { expect, it, vi } from 'vitest';
import { runHere } from '../../../test/support/cli/run.ts';
import { runProgram } from '../../node/run_program.mjs';

vi.mock('../../node/run_program.mjs', () => ({ runProgram: vi.fn(), runWithNode: vi.fn() }));

it('wrangler gets --version, and prints its own', async () => {
  expect(await runHere(['wrangler', '--version'])).toMatchObject({ code: 0, output: '' });
  const args = [expect.stringMatching(/wrangler\.js$/), '--version'];
  expect(vi.mocked(runProgram).mock.lastCall?.[1]).toEqual(args);
});
