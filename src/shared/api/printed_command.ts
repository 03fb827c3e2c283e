import { shellWord } from '../lib/shell_word.ts';

/** The value of `--cluster` for the default cluster, whatever a variable or a profile says. */
export const DEFAULT_CLUSTER = '.';

/** How a printed command names its cluster. It contains no secret. */
export interface PrintedTarget {
  /** The deployment, for a reader. */
  readonly title: string;
  /** The flags that name the deployment and the credential. */
  readonly flags: readonly string[];
  /** Absent for the default cluster. */
  readonly cluster?: string | undefined;
}

/** The header by which `edgetcd console` tells its page the target, as JSON in a URL component. */
export const TARGET_HEADER = 'x-edgetcd-target';

/**
 * A command for the user to copy. It names its cluster in full, because the folder, the variables
 * and the current profile may be others by then.
 * @param words the program, the command and its flags
 */
export function printedCommand(
  { flags, cluster = DEFAULT_CLUSTER }: PrintedTarget,
  words: readonly string[],
  args: readonly Uint8Array[],
): string {
  const target = [...flags, `--cluster=${cluster}`];
  const hasDash = args.some(([first]) => first === '-'.charCodeAt(0));
  const rest = hasDash ? [...target, '--', ...args] : [...args, ...target];
  return [...words, ...rest].map(shellWord).join(' ');
}
