import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Environment } from '../shared/lib/command.ts';

/** Where the program keeps what one command leaves for the next. */
export function stateDirectory({ XDG_STATE_HOME, LOCALAPPDATA, HOME }: Environment): string {
  const state = XDG_STATE_HOME || LOCALAPPDATA || join(HOME || homedir(), '.local', 'state');
  return join(state, 'edgetcd');
}
