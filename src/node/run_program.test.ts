import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

const moduleUrl = new URL('run_program.mjs', import.meta.url).href;

function outcomeAfter(preparation: string) {
  const script = `import { runProgram } from '${moduleUrl}'; ${preparation};
    process.exitCode = await runProgram('/bin/sh', ['-c', 'kill -s HUP $$']);`;
  const { status, signal } = spawnSync(process.execPath, ['--input-type=module', '-e', script]);
  return signal ?? status;
}

it.skipIf(process.platform === 'win32')('ends as its program does, also under nohup', () => {
  expect(outcomeAfter('')).toBe('SIGHUP');
  expect(outcomeAfter(`process.on('SIGHUP', () => {})`)).toBe(129);
});
