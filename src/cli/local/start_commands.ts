import type { Commands, LocalCommand } from '../command.ts';
import { readEtcdCommandLine } from './etcd_command.ts';
import { JOIN, type JoinOptions, readJoinCommandLine } from './join_options.ts';
import { MEMBER, type MemberOptions, readMemberCommandLine } from './member_options.ts';
import { readCommandLine, START, type StartOptions } from './start_options.ts';

export const commands: Commands<LocalCommand> = {
  start: { ...START, run: (argv) => start(readCommandLine(argv, process.env)) },
  'start member': { ...JOIN, run: (argv) => start(readJoinCommandLine(argv, process.env)) },
  member: { ...MEMBER, run: startMember },
};

/** Like etcd, the command is a proxy instead of a member with `--proxy on` or `readonly`. */
async function startMember(argv: readonly string[]): Promise<void> {
  const { ETCD_PROXY: mode } = readEtcdCommandLine(MEMBER, argv, process.env).variables;
  if (mode !== 'on' && mode !== 'readonly') return start(readMemberCommandLine(argv, process.env));
  await (await import('./proxy_command.ts')).run(argv);
}

async function start(options: StartOptions | JoinOptions | MemberOptions): Promise<void> {
  // Loaded on demand, because the installed package may have to install the runtime first.
  const { startCluster } = await import('./start_cluster.ts');
  await startCluster(options);
}
