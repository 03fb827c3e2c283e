import {
  closeSync,
  createWriteStream,
  fstatSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { SNAPSHOT_HASH_BYTES } from '../../../api/backup/snapshot_file.ts';
import { isClusterUrl } from '../../../api/clusters/url.ts';
import { isEtcdFile } from '../../snapshot/etcd_file.ts';
import { hasHash } from '../../snapshot/snapshot_source.ts';
import { snapshotStatus } from '../../snapshot/snapshot_status.ts';
import { StoredSnapshot } from '../../snapshot/stored_snapshot.ts';
import type { Commands } from '../command.ts';
import { badArguments, Failure } from '../failure.ts';
import { FORMATS, OPERATOR_TOKEN_FLAG } from '../global_flags.ts';
import { shellWord } from '../shell_word.ts';
import type { ClientFlag } from '../spelling.ts';
import type { Target } from '../target.ts';
import type { Task } from '../task.ts';
import { sizeText } from './go_text.ts';
import { printRows } from './print.ts';

const MEANING = 'As in etcdctl';

const RESTORE_FLAGS: readonly ClientFlag[] = [
  { flag: 'data-dir', value: '<dir>', meaning: MEANING },
  { flag: 'skip-hash-check', meaning: MEANING },
  { flag: 'bump-revision', value: '<count>', meaning: MEANING },
  { flag: 'mark-compacted', meaning: MEANING },
  { flag: 'name', value: '<name>', meaning: MEANING },
  { flag: 'wal-dir', value: '<dir>', meaning: MEANING },
  { flag: 'initial-cluster', value: '<list>', meaning: MEANING },
  { flag: 'initial-cluster-token', value: '<text>', meaning: MEANING },
  { flag: 'initial-advertise-peer-urls', value: '<url,…>', meaning: MEANING },
];

export const commands: Commands = {
  snapshot: {
    about: 'Saves a snapshot of the state of one member.',
    usage: '<file> [flags]',
    flags: [OPERATOR_TOKEN_FLAG],
    formats: FORMATS,
    notes: [
      "The operator's token opens named clusters. Any other needs a user with the role root.",
    ],
    examples: [
      'snapshot --endpoints 10.0.0.1:2379 backup.db',
      'snapshot --cluster room-42 room.db',
    ],
    run: snapshot,
  },
  'snapshot save': {
    about: 'Saves a snapshot of the state of a member.',
    usage: '<file> [flags]',
    formats: FORMATS,
    examples: ['snapshot save backup.db'],
    run: async ({ args: [path, ...more], target, out }) => {
      if (path === undefined || more.length > 0) {
        throw badArguments('snapshot save expects one argument');
      }
      await save(target, path);
      out.line(`Snapshot saved at ${path}`);
    },
  },
  'snapshot status': {
    about: 'Checks a snapshot, and prints its hash, revision, number of entries and size.',
    usage: '<file> [flags]',
    formats: ['simple', 'json', 'fields', 'table'],
    notes: [
      'Each version of a key is an entry. The size is that of the same state in the format of etcd.',
    ],
    examples: ['snapshot status backup.db -w table'],
    run: status,
  },
  'snapshot restore': {
    about: 'Says by which command a cluster is created from a snapshot.',
    usage: '<file> [flags]',
    flags: RESTORE_FLAGS,
    notes: ['The flags are those of etcdctl. The new cluster needs no names and URLs of members.'],
    examples: ['restore --snapshot backup.db --data-dir .edgetcd-restored'],
    run: nameRestore,
  },
};

async function snapshot(task: Task): Promise<void> {
  task.check('<file>');
  const path = resolve(task.args[0] ?? '');
  await save(task.target.urls.every(isClusterUrl) ? task.asOperator() : task.target, path);
  const { revision } = isEtcdFile(path) ? snapshotStatus(path) : infoOf(path);
  task.out.line(`Snapshot saved at ${path}: ${statSync(path).size} bytes, revision ${revision}`);
}

function infoOf(path: string): StoredSnapshot['info'] {
  const stored = StoredSnapshot.open(path);
  stored.close();
  return stored.info;
}

async function save(target: Target, path: string): Promise<void> {
  const etcd = await target.etcd();
  // The file appears only when it is complete.
  const part = `${path}.part`;
  try {
    const file = createWriteStream(part, { mode: 0o600, flush: true });
    await pipeline(etcd.maintenance.snapshot(), file);
    const saved = openSync(part, 'r');
    // Both etcd's snapshots and ours end with a hash of the rest.
    const isWhole = hasHash(saved, fstatSync(saved).size - SNAPSHOT_HASH_BYTES);
    closeSync(saved);
    if (!isWhole) throw new Failure('the snapshot is damaged: save it again');
    renameSync(part, path);
  } catch (error) {
    rmSync(part, { force: true });
    throw error;
  }
}

const TITLES = ['hash', 'revision', 'total keys', 'total size'];

async function status(task: Task): Promise<void> {
  const [path, ...more] = task.args;
  if (path === undefined || more.length > 0) {
    throw badArguments('snapshot status requires exactly one argument');
  }
  const found = snapshotStatus(path);
  const { hash, revision, totalKey, totalSize } = found;
  const { out, format } = task;
  if (format === 'json') out.line(JSON.stringify(found));
  else if (format === 'fields') {
    out.line(`"Hash" : ${hash}\n"Revision" : ${revision}`);
    out.line(`"Keys" : ${totalKey}\n"Size" : ${totalSize}`);
  } else {
    const row = [hash.toString(16), String(revision), String(totalKey), sizeText(totalSize)];
    printRows(task, TITLES, [row]);
  }
}

/** @throws Failure with the command that restores the file */
async function nameRestore(task: Task): Promise<never> {
  const [path = 'backup.db'] = task.args;
  const bump = task.text('bump-revision');
  const words = [
    ...['--snapshot', shellWord(path)],
    ...['--data-dir', shellWord(task.text('data-dir') ?? '.edgetcd-restored')],
    ...(bump === null ? [] : ['--bump-revision', shellWord(bump)]),
    ...['mark-compacted', 'skip-hash-check']
      .filter((flag) => task.line.isOn(flag))
      .map((flag) => `--${flag}`),
  ];
  throw badArguments(`nothing was restored: run edgetcd restore ${words.join(' ')}`);
}
