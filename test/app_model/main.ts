import { parseArgs } from 'node:util';
import { runBadDay } from './bad_day.ts';
import { loadProduct } from './product.ts';
import { runProgram } from './steps.ts';

/** `npm run model`: runs seeded programs of an app, and compares what it reads with a model. */

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1' },
    'bad-day': { type: 'boolean', default: false },
    checkout: { type: 'string', default: '.' },
  },
});
const [first, count] = [Number(values.seed), Number(values.seeds)];
if (!Number.isInteger(first) || !Number.isInteger(count) || count < 1) {
  throw new Error(
    'npm run model -- [--seed FIRST] [--seeds COUNT] [--bad-day] [--checkout DIRECTORY]',
  );
}
const product = await loadProduct(values.checkout);
let faults = 0;
for (let done = 1; done <= count; done++) {
  const fault = await (values['bad-day'] ? runBadDay : runProgram)(product, first + done - 1);
  if (fault !== null) console.error(fault);
  if (fault !== null) faults++;
  if (done % 25 === 0 || done === count)
    console.log(`${done} seeds from ${first}: ${faults} with a fault`);
}
process.exitCode = faults > 0 ? 1 : 0;
