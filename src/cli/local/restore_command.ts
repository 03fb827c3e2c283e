import { resolve } from 'node:path';
import { Console } from '../../node/common/console.ts';
import {
  clusterName,
  clusterSize,
  portNumber,
  SIZES,
  textValue,
} from '../../node/common/flag_values.ts';
import { defaults } from '../../shared/config.ts';
import { type Command, CommandLine } from '../../shared/lib/command.ts';
import { BUMP_FLAGS, bumpRevisionOf } from '../bump_flags.ts';
import type { Commands, LocalCommand } from '../command.ts';
import { SNAPSHOT_FLAGS } from '../global_flags.ts';
import { shellWord } from '../shell_word.ts';
import { lossNotice } from '../snapshot/loss_notice.ts';
import { openSnapshot } from '../snapshot/open_snapshot.ts';
import { placesNotice, STOP_HOLDERS } from '../snapshot/places_notice.ts';
import type { RestoreOptions } from '../snapshot/restore_cluster.ts';

const COMMAND: Command = {
  name: 'npm run restore --',
  about: 'Creates a new cluster from a snapshot.',
  usage: '--snapshot <file> --data-dir <dir> [flags]',
  flags: [
    [
      'Flags',
      [
        ...SNAPSHOT_FLAGS,
        {
          flag: 'data-dir',
          value: '<dir>',
          meaning: 'Directory of the new cluster; it must be empty or not exist',
        },
        {
          flag: 'name',
          value: '<cluster>',
          meaning: 'Name of the cluster',
          fallback: defaults.clusterName,
        },
        { flag: 'size', value: '<members>', meaning: `${SIZES.join(', ')} members`, fallback: '3' },
        {
          flag: 'port',
          value: '<port>',
          meaning: 'First client port',
          fallback: String(defaults.clientPort),
        },
        ...BUMP_FLAGS,
      ],
    ],
  ],
  notes: [
    'With --in-place or --endpoints it restores a running cluster instead: see --in-place --help.',
    'With a key and --rev it returns keys of a running cluster to a revision: --rev --help.',
  ],
  examples: [
    'npm run restore -- --snapshot backup.db --data-dir .restored',
    'npm run restore -- --snapshot /var/lib/etcd/member/snap/db --skip-hash-check --data-dir .mine',
    'npm start -- --data-dir .restored',
  ],
};

export const commands: Commands<LocalCommand> = { restore: { ...COMMAND, run } };

async function run(argv: readonly string[]): Promise<void> {
  const options = readRestoreCommandLine(argv);
  const console = new Console('info');
  // Loaded on demand, as in start_commands.ts.
  const { restoreCluster } = await import('../snapshot/restore_cluster.ts');
  const snapshot = openSnapshot(options.snapshot, options.skipHashCheck);
  try {
    console.line(`${options.snapshot}: ${snapshot.title}`);
    if (options.bumpRevision > 0) {
      for (const line of await placesNotice(snapshot.chunks())) console.line(line);
      console.warning(STOP_HOLDERS);
    }
    await restoreCluster(snapshot, options, restoreCommand(options), console);
  } finally {
    snapshot.close();
  }
  for (const line of lossNotice(snapshot, options.bumpRevision, 'directory')) console.line(line);
  console.line(`${options.size} members begin with it; start them with`);
  console.line(`npm start -- --data-dir ${shellWord(options.dataDir)}`);
}

/** @throws CommandError */
export function readRestoreCommandLine(argv: readonly string[]): RestoreOptions {
  const line = new CommandLine(COMMAND, argv);
  if (!line.has('snapshot')) line.refuse('--snapshot is missing');
  if (!line.has('data-dir'))
    line.refuse('--data-dir is missing; --in-place restores a running cluster');
  const path = (flag: string): string => resolve(line.value(flag, textValue));
  const options = {
    snapshot: path('snapshot'),
    dataDir: path('data-dir'),
    name: line.value('name', clusterName),
    size: line.value('size', clusterSize),
    port: line.value('port', portNumber),
    skipHashCheck: line.isOn('skip-hash-check'),
    bumpRevision: bumpRevisionOf(line),
  };
  line.check();
  return options;
}

/** The shell command that repeats the restore. */
export function restoreCommand(options: RestoreOptions): string {
  const { snapshot, dataDir, name, size, port, skipHashCheck, bumpRevision } = options;
  const values = { snapshot, 'data-dir': dataDir, name, size, port };
  return [
    'npm run restore --',
    ...Object.entries(values).map(([flag, value]) => `--${flag} ${shellWord(String(value))}`),
    ...(skipHashCheck ? ['--skip-hash-check'] : []),
    ...(bumpRevision > 0 ? [`--bump-revision ${bumpRevision} --mark-compacted`] : []),
  ].join(' ');
}
