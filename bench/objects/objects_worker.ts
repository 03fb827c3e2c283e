import { must } from '../../src/shared/lib/assert.ts';
import { type ObjectsSpec, runObjects } from './load_run.ts';
import { Population } from './population.ts';

/**
 * Generates the load on one cluster. It runs until its parent disconnects, because it remembers the
 * revisions of the objects between runs.
 */
const leases = must(process.argv[2], 'the leases').split(',').map(BigInt);
const population = new Population(1, leases);

process.on('message', (spec: ObjectsSpec) => {
  void runObjects(spec, population).then((result) => process.send?.(result));
});
process.on('disconnect', () => process.exit(0));
