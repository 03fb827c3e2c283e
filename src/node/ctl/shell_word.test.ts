import { expect, it } from 'vitest';
import { CommandLine } from '../../lib/command.ts';
import { GLOBAL_FLAGS } from './global_flags.ts';
import { DEL_FLAGS } from './key_requests.ts';
import { undoOf } from './shell_word.ts';

function undoAfter(...argv: string[]): string {
  const flags = [['Flags', [...GLOBAL_FLAGS, ...DEL_FLAGS]]] as const;
  const command = { name: 'del', about: '', usage: '', flags, notes: [], examples: [] };
  const line = new CommandLine(command, argv);
  return undoOf({ line, args: line.args }, 7);
}

it('the command that undoes a deletion names the same cluster', () => {
  expect(undoAfter('--prefix', 'a b/')).toBe("undo: edgetcd restore --prefix 'a b/' --rev 7");
  expect(undoAfter('k', '--cluster', 'room', '--endpoints', 'http://a:1', '--profile', 'p')).toBe(
    'undo: edgetcd restore k --rev 7 --endpoints=http://a:1 --cluster=room --profile=p',
  );
});

it('it names the user, but no secret', () => {
  expect(undoAfter('k', '--user', 'ann:hush', '--token', 'hush', '--password', 'hush')).toBe(
    'undo: edgetcd restore k --rev 7 --user=ann',
  );
});
