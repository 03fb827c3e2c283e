import type { Parsed } from './parsed.ts';

/** The text as one word of a shell's command line. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** The flags with a value that choose a cluster and the way to it. Secrets are not among them. */
const TARGET_FLAGS = ['endpoints', 'cluster', 'profile', 'cacert', 'cert', 'key'];

/**
 * A command for the user to run next. It names the same cluster as the current one, also where a
 * variable has chosen that.
 */
export function commandFor({ line }: Pick<Parsed, 'line'>, words: readonly string[]): string {
  const given = (flag: string) => (line.has(flag) ? line.optional(flag, (text) => text) : null);
  const values = [
    ...TARGET_FLAGS.map((flag) => [flag, given(flag)]),
    ['user', given('user')?.split(':')[0]],
  ];
  const target = values.flatMap(([flag, value]) => (value ? [`--${flag}=${value}`] : []));
  if (line.isOn('insecure-skip-tls-verify')) target.push('--insecure-skip-tls-verify');
  return ['edgetcd', ...words, ...target].map(shellWord).join(' ');
}

/** The command that returns to the state before a deletion. */
export function undoOf(parsed: Pick<Parsed, 'line' | 'args'>, revision: number): string {
  const { line, args } = parsed;
  const flags = ['prefix', 'from-key'].filter((flag) => line.isOn(flag)).map((flag) => `--${flag}`);
  return `undo: ${commandFor(parsed, ['restore', ...flags, ...args, '--rev', `${revision}`])}`;
}
