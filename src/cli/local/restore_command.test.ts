import { expect, test } from 'vitest';
import { readRestoreCommandLine, restoreCommand } from './restore_command.ts';

const GIVEN = ['--snapshot', "/a/it's mine.db", '--data-dir', '/b'];

test('returns the command that repeats a restore', () => {
  const options = readRestoreCommandLine([...GIVEN, '--bump-revision', '9', '--mark-compacted']);
  expect(options).toMatchObject({ bumpRevision: 9, size: 3 });
  expect(restoreCommand(options)).toBe(
    "npm run restore -- --snapshot '/a/it'\\''s mine.db' --data-dir /b --name edgetcd --size 3 " +
      '--port 2379 --bump-revision 9 --mark-compacted',
  );
});

test.each([
  [['--mark-compacted']],
  [['--bump-revision', '5']],
  [['--bump-revision=0', '--mark-compacted']],
])('rejects %j: --bump-revision and --mark-compacted require each other', (flags) => {
  expect(() => readRestoreCommandLine([...GIVEN, ...flags])).toThrow(
    /--mark-compacted is required with a --bump-revision above 0/,
  );
});

test('rejects an invalid count', () => {
  const flags = ['--bump-revision', '-1', '--mark-compacted'];
  expect(() => readRestoreCommandLine([...GIVEN, ...flags])).toThrow(/--bump-revision/);
});
