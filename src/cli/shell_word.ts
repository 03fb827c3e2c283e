import { shellWord } from '../shared/lib/shell_word.ts';
import type { Task } from './task.ts';

export { shellWord };

/**
 * A command for the user to run next. It names the cluster of the current one, because variables
 * and the current profile may change until then. It contains no secret.
 * @param words the command and its flags
 */
export function commandFor(task: Task, words: readonly string[], args: readonly string[]): string {
  const { access } = task.target;
  const { endpoints, cluster, name: profile, cacert, cert, key } = access;
  // The flag would hide the password in a variable or a profile.
  const user = task.typed.has('user') ? access.user?.split(':')[0] : undefined;
  const values = { endpoints: endpoints.join(), cluster, profile, cacert, cert, key, user };
  const flags = Object.entries(values).flatMap(([flag, text]) => (text ? `--${flag}=${text}` : []));
  if (access.insecure_skip_tls_verify) flags.push('--insecure-skip-tls-verify');
  const hasDash = args.some((arg) => arg.startsWith('-'));
  const all = hasDash ? [...flags, '--', ...args] : [...args, ...flags];
  return ['edgetcd', ...words, ...all].map(shellWord).join(' ');
}
