import { existsSync } from 'node:fs';
import { shellWord } from '../../shared/lib/shell_word.ts';

/**
 * The way out of an error of the file system, if the owner of a directory is its cause. A new
 * volume often belongs to root, and the user of a container has no name outside the container, so
 * the advice names the user by number.
 * @returns sentences to append to the error, or '' for any other cause
 */
export function ownerAdvice(code: string | undefined, directory: string): string {
  if (code !== 'EACCES' || !process.getuid || !process.getgid) return '';
  const [owner, path] = [`${process.getuid()}:${process.getgid()}`, shellWord(directory)];
  const command = `${existsSync(directory) ? '' : `mkdir -p ${path} && `}chown -R ${owner} ${path}`;
  return (
    `. edgetcd runs as ${owner}, so the directory needs that owner. Start edgetcd as the ` +
    `directory's owner, or run this as root (for a container, on its volume): ${command}`
  );
}
