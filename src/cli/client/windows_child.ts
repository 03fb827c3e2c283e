import { type ChildProcess, type SpawnOptions, spawn, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, extname, resolve } from 'node:path';

/** npm and the programs that it installs are batch files, which only cmd.exe can start. */
export function spawnOnWindows(
  name: string,
  args: readonly string[],
  options: SpawnOptions,
): ChildProcess {
  const { PATH = '', PATHEXT = '.COM;.EXE;.BAT;.CMD' } = process.env;
  const endings = [...(extname(name) ? [''] : []), ...PATHEXT.split(';')];
  const file = ['.', ...PATH.split(delimiter)]
    .flatMap((folder) => endings.map((ending) => resolve(folder, name + ending)))
    .find(existsSync);
  if (file === undefined || !/\.(bat|cmd)$/i.test(file)) return spawn(name, args, options);
  return spawn([`"${file}"`, ...args.map(batchArgument)].join(' '), { ...options, shell: true });
}

/**
 * Doubled quotes keep the argument quoted however often cmd.exe reads it. Only a percent sign is
 * special there, and an empty expansion after it keeps it from naming a variable.
 */
export function batchArgument(text: string): string {
  if (/^[\w./:@+-]+$/.test(text)) return text;
  const quoted = text.replace(/(\\*)("|$)/g, '$1$1$2$2');
  return `"${quoted.replaceAll('%', '%%cd:~,%')}"`;
}

/** Windows has neither signals nor process groups: this ends the child and all its descendants. */
export function killTree(child: ChildProcess): void {
  // Another process may have the id of one that has ended.
  if (child.exitCode !== null || child.signalCode !== null) return;
  spawnSync('taskkill', ['/pid', `${child.pid}`, '/t', '/f'], { stdio: 'ignore' });
  child.kill();
}
