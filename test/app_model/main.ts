import { parseArgs } from 'node:util';
import { loadReleases } from '../history_model/account.ts';
import { runHistory } from '../history_model/model.ts';
import { runOwner } from '../owner_model/model.ts';
import { loadProduct as loadCommands } from '../owner_model/world.ts';
import { runBadDay } from './bad_day.ts';
import { loadProduct } from './product.ts';
import { runProgram } from './steps.ts';

/** `npm run model`: runs seeded programs of an app or its owner against a model. */

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1' },
    'bad-day': { type: 'boolean', default: false },
    owner: { type: 'boolean', default: false },
    history: { type: 'boolean', default: false },
    checkout: { type: 'string', default: '.' },
  },
});
const [first, count] = [Number(values.seed), Number(values.seeds)];
if (!Number.isInteger(first) || !Number.isInteger(count) || count < 1) {
  throw new Error(
    'npm run model -- [--seed FIRST] [--seeds COUNT] [--bad-day | --owner | --history] [--checkout DIRECTORY]',
  );
}
const run = values.history
  ? runHistory.bind(null, await loadReleases(values.checkout))
  : values.owner
    ? runOwner.bind(null, await loadCommands(values.checkout))
    : (values['bad-day'] ? runBadDay : runProgram).bind(null, await loadProduct(values.checkout));
// Members that are removed or have lost their data say so, which is no fault.
const { error: report } = console;
if (values.history) console.error = () => {};
let faults = 0;
for (let done = 1; done <= count; done++) {
  const fault = await run(first + done - 1);
  if (fault !== null) report(fault);
  if (fault !== null) faults++;
  if (done % 25 === 0 || done === count)
    console.log(`${done} seeds from ${first}: ${faults} with a fault`);
}
process.exitCode = faults > 0 ? 1 : 0;
