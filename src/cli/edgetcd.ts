#!/usr/bin/env node
import { endsAtHangup } from '../node/common/signals.ts';
import { mayHaveLostBytes, rawArguments } from './raw_arguments.ts';
import { run } from './run.ts';

// The reader has gone, as `head` does. The code is that of a program that SIGPIPE has ended.
process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
  process.exit(code === 'EPIPE' ? 141 : 1);
});
if (!endsAtHangup) process.on('SIGHUP', () => undefined);
const args = process.argv.slice(2);
const code = await run(mayHaveLostBytes(args) ? (rawArguments(process.env) ?? args) : args);
// Some platforms write to pipes in the background.
process.stdout.write('', () => process.exit(code));
