import { printedCommand } from '../shared/api/printed_command.ts';
import { shellWord } from '../shared/lib/shell_word.ts';
import { argumentBytes } from './client/go_text.ts';
import type { Task } from './task.ts';

export { shellWord };

/**
 * A command for the user to run next, on the cluster of the current one.
 * @param words the command and its flags
 */
export function commandFor(
  task: Task,
  words: readonly string[],
  args: readonly string[] = [],
  target = task.target.printed,
): string {
  // The shell of a user who types npx does not know the program.
  const program = task.environment['npm_command'] === 'exec' ? ['npx', 'edgetcd'] : ['edgetcd'];
  return printedCommand(target, [...program, ...words], args.map(argumentBytes));
}
