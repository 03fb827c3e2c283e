import { expect, it } from 'vitest';
import { limits } from '../../../shared/config.ts';
import { slicePauseMs } from './slice_pause.ts';

it.each([
  ['covers the lag of a held clock', 40, undefined, 41],
  ['adds the rest to that lag', 40, 10, 50],
  ['has a minimum, in case both clocks are held', 0, undefined, limits.slicePauseMsMin],
  ['keeps the rest if the database clock is behind', -5_000, 10, 10],
  ['stays short if the clocks are far apart', 3_600_000, 10, limits.sliceLagMsMax + 10],
])('the pause between slices %s', (_, lagMs, restMs, pauseMs) => {
  expect(slicePauseMs(lagMs, restMs)).toBe(pauseMs);
});
