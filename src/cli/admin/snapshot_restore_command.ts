import { resolve } from 'node:path';
import { Console } from '../../node/common/console.ts';
import { clusterName } from '../../node/common/flag_values.ts';
import { memberConfig, SettingsError } from '../../server/settings/member_config.ts';
import { defaults } from '../../shared/config.ts';
import { BUMP_FLAGS, bumpRevisionOf } from '../bump_flags.ts';
import type { Commands } from '../command.ts';
import { badArguments } from '../failure.ts';
import { FORMATS, SNAPSHOT_FLAGS } from '../global_flags.ts';
import { shellWord } from '../shell_word.ts';
import { lossNotice } from '../snapshot/loss_notice.ts';
import { openSnapshot } from '../snapshot/open_snapshot.ts';
import { placesNotice, STOP_HOLDERS } from '../snapshot/places_notice.ts';
import { type MemberRestore, prepareMember } from '../snapshot/prepare_member.ts';
import type { ClientFlag } from '../spelling.ts';
import type { Task } from '../task.ts';

const DEFAULT_NAME = 'default';

const FLAGS: readonly ClientFlag[] = [
  { flag: 'data-dir', value: '<dir>', meaning: 'A new directory', fallback: '<name>.etcd' },
  { flag: 'name', value: '<name>', meaning: 'The member', fallback: 'that of its first start' },
  {
    flag: 'initial-cluster',
    value: '<name=url,…>',
    meaning: 'All founders of the new cluster',
    fallback: 'this member alone',
  },
  { flag: 'initial-advertise-peer-urls', value: '<url>', meaning: 'Its URL in that list' },
  {
    flag: 'initial-cluster-token',
    value: '<token>',
    meaning: 'Part of all ids, so that clusters differ',
    fallback: defaults.clusterToken,
  },
  ...SNAPSHOT_FLAGS.filter(({ flag }) => flag !== 'snapshot'),
  ...BUMP_FLAGS,
  { flag: 'wal-dir', value: '<dir>', meaning: 'No effect: the log is in the database' },
];

export const commands: Commands = {
  'snapshot restore': {
    about: 'Makes a data directory from a snapshot, on which edgetcd member founds a new cluster.',
    usage: '<file> [flags]',
    flags: FLAGS,
    formats: FORMATS,
    notes: [
      'Run it for each founder, with the same file and the same flags for the cluster. For a cluster',
      'of edgetcd start, or one that runs, see edgetcd restore --help.',
    ],
    examples: [
      'snapshot restore backup.db --data-dir /var/lib/edgetcd',
      'snapshot restore backup.db --name m1 --initial-cluster m1=http://a:2380,m2=http://b:2380',
    ],
    run: restore,
  },
};

async function restore(task: Task): Promise<void> {
  const options = readOptions(task);
  const snapshot = openSnapshot(options.snapshot, options.skipHashCheck);
  let places: readonly string[] = [];
  try {
    // Reading a file of etcd converts it, and so validates that a member can store all of it.
    for (const _ of snapshot.chunks());
    if (options.bumpRevision > 0)
      places = [...(await placesNotice(snapshot.chunks())), STOP_HOLDERS];
  } finally {
    snapshot.close();
  }
  await prepareMember(options, commandOf(task, options), new Console('info'));
  const { name, dataDir, bumpRevision } = options;
  const flags = [...(name === null ? [] : ['--name', name]), '--data-dir', dataDir];
  task.out.line(`${options.snapshot}: ${snapshot.title}`);
  for (const line of [...lossNotice(snapshot, bumpRevision, 'directory'), ...places])
    task.out.line(line);
  task.out.line(`Start the member with its URLs and ${flags.map(shellWord).join(' ')}`);
}

/** @throws CommandError */
function readOptions(task: Task): MemberRestore {
  const { line, args } = task;
  const [path, ...more] = args;
  if (path === undefined || more.length > 0) {
    throw badArguments('snapshot restore requires exactly one argument');
  }
  const isNamed = line.has('name') || line.has('initial-cluster');
  const name = line.optional('name', clusterName) ?? DEFAULT_NAME;
  const options = {
    snapshot: resolve(path),
    dataDir: resolve(task.text('data-dir') ?? `${name}.etcd`),
    name: isNamed ? name : null,
    members: isNamed ? foundersOf(task, name) : null,
    token: line.value('initial-cluster-token', (text) => text),
    bumpRevision: bumpRevisionOf(line),
    skipHashCheck: line.isOn('skip-hash-check'),
  };
  task.check('<file>');
  return options;
}

/** Reads the list with the code of a member. Null if the flags have no URL. */
function foundersOf(task: Task, name: string): MemberRestore['members'] {
  const [list, url] = [task.text('initial-cluster'), task.text('initial-advertise-peer-urls')];
  if (list === null && url === null) return null;
  try {
    return memberConfig(`${defaults.clusterName}/${name}`, {
      ...(list !== null && { ETCD_INITIAL_CLUSTER: list }),
      ...(url !== null && { ETCD_INITIAL_ADVERTISE_PEER_URLS: url }),
      PEER_SECRET: 'only the start needs one',
    }).members;
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    for (const problem of error.problems) task.line.refuse(problem);
    return null;
  }
}

/** The shell command that repeats the restore. */
function commandOf(task: Task, { snapshot, dataDir }: MemberRestore): string {
  const given = FLAGS.filter(({ flag }) => flag !== 'data-dir' && task.line.has(flag));
  const flags = given.map(({ flag }) => `--${flag}=${task.text(flag)}`);
  const words = ['edgetcd', 'snapshot', 'restore', snapshot, `--data-dir=${dataDir}`, ...flags];
  return words.map(shellWord).join(' ');
}
