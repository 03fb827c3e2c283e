import fc from 'fast-check';

/** Set by `npm run hunt`, to test inputs beyond those of the usual runs. */
const hunted = process.env['PROPERTY_SEED'];

/** Property tests use the same inputs in each run, so that the results of CI are reproducible. */
fc.configureGlobal({ seed: hunted === undefined ? 20_260_101 : Number(hunted) });
