import { resolve } from 'node:path';
import { Console } from '../../node/common/console.ts';
import { intIn } from '../../node/common/flag_values.ts';
import { StartError } from '../../node/common/start_error.ts';
import { BUMP_REVISION, RESTORED_REVISION_MAX } from '../../shared/config/restore.ts';
import type { Commands } from '../command.ts';
import { FORMATS, OPERATOR_TOKEN_FLAG, SNAPSHOT_FLAGS } from '../global_flags.ts';
import { DeploymentClient } from '../snapshot/deployment_client.ts';
import { findBackup } from '../snapshot/find_backup.ts';
import { lossNotice } from '../snapshot/loss_notice.ts';
import { openSnapshot } from '../snapshot/open_snapshot.ts';
import {
  cancelRestore,
  type RestoreSource,
  restoreDeployment,
} from '../snapshot/restore_deployment.ts';
import type { Task } from '../task.ts';

export const commands: Commands = {
  'restore --in-place': {
    about:
      'Replaces the data of a running cluster with a snapshot. The cluster serves no client meanwhile.',
    usage: '(--backup <name> | --snapshot <file> | --cancel) [flags]',
    flags: [
      { flag: 'in-place', meaning: 'Implied by --endpoints, --backup and --cancel' },
      {
        flag: 'backup',
        value: '<name>',
        meaning: 'A backup in the bucket of the deployment, or "latest"',
      },
      ...SNAPSHOT_FLAGS,
      { flag: 'cancel', meaning: 'End an interrupted restore: the members keep their data' },
      {
        flag: 'bump-revision',
        value: '<count>',
        meaning: 'Raise the revision past what clients have seen; their watches fail as compacted',
        fallback: String(BUMP_REVISION),
      },
      OPERATOR_TOKEN_FLAG,
    ],
    formats: FORMATS,
    notes: ['The endpoints have no default. For a federation, give the one of each member.'],
    examples: [
      'restore --endpoints https://edgetcd.example.workers.dev --backup latest',
      'restore --in-place --profile prod --snapshot backup.db',
    ],
    run: restoreInPlace,
  },
};

async function restoreInPlace(task: Task): Promise<void> {
  const { line } = task;
  const [file, wanted] = [task.text('snapshot'), task.text('backup')];
  if ([file, wanted, line.isOn('cancel')].filter(Boolean).length !== 1) {
    line.refuse('give one of --backup, --snapshot and --cancel');
  }
  if (line.has('in-place') && !line.isOn('in-place')) line.refuse('--in-place cannot be false');
  const bumpRevision = line.value('bump-revision', (text) => intIn(text, 0, RESTORED_REVISION_MAX));
  const target = task.asOperator();
  const { name, token = '' } = target.access;
  if (!line.has('endpoints') && name === undefined) line.refuse('--endpoints is missing');
  if (token === '') line.refuse('--token is missing: it is the secret EDGETCD_OPERATOR_TOKEN');
  task.check();
  target.checkWritable();
  const console = new Console('info');
  const client = new DeploymentClient(target.urls, token, target.fetch);
  if (file === null && wanted === null) return console.line(await cancelRestore(client));
  // The members must not stay stopped after Ctrl-C.
  const interruption = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(name, () => interruption.abort(new StartError(`the command has received ${name}`)));
  }
  const restore = (from: RestoreSource) =>
    restoreDeployment(client, from, bumpRevision, console, interruption.signal);
  if (wanted !== null) {
    const backup = findBackup(await client.backups(), wanted);
    console.line(`restoring ${backup}`);
    await restore({ backup });
    console.line('Writes after that backup are lost');
  } else if (file !== null) {
    const snapshot = openSnapshot(resolve(file), line.isOn('skip-hash-check'));
    console.line(`${resolve(file)}: ${snapshot.title}`);
    await restore(snapshot).finally(() => snapshot.close());
    for (const notice of lossNotice(snapshot, bumpRevision)) console.line(notice);
  }
  console.line('the cluster serves the restored data');
}
