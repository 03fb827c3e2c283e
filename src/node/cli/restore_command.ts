import { isHelp } from '../../lib/flags.ts';
import { Console } from '../common/console.ts';
import { StartError } from '../common/start_error.ts';
import type { DeploymentClient } from '../snapshot/deployment_client.ts';
import {
  type DeploymentRestoreOptions,
  readDeploymentRestore,
} from '../snapshot/deployment_options.ts';
import type { RestoreSource } from '../snapshot/restore_deployment.ts';
import { readRestoreCommandLine } from '../snapshot/restore_options.ts';
import { run } from './run.ts';

async function main(argv: readonly string[]): Promise<number> {
  if (argv.some((arg) => /^--?endpoint(=|$)/.test(arg))) {
    const options = readDeploymentRestore(argv.some(isHelp) ? ['--help'] : argv, process.env);
    return options === null ? 0 : restoreInPlace(options);
  }
  const options = readRestoreCommandLine(argv);
  if (options === null) return 0;
  const console = new Console('info');
  // Loaded on demand, as in start_command.ts.
  const { openSnapshot, restoreCluster } = await import('../snapshot/restore_cluster.ts');
  const snapshot = openSnapshot(options.snapshot, options.skipHashCheck);
  try {
    console.line(`${options.snapshot}: ${snapshot.title}`);
    await restoreCluster(snapshot, options, console);
  } finally {
    snapshot.close();
  }
  console.line(`${options.size} members begin with it; start them with`);
  console.line(`npm start -- --data-dir ${options.dataDir}`);
  return 0;
}

async function restoreInPlace(options: DeploymentRestoreOptions): Promise<number> {
  const { endpoints, token, source, skipHashCheck, bumpRevision } = options;
  const { DeploymentClient } = await import('../snapshot/deployment_client.ts');
  const { cancelRestore, restoreDeployment } = await import('../snapshot/restore_deployment.ts');
  const console = new Console('info');
  const client = new DeploymentClient(endpoints, token);
  if (source === null) {
    console.line(await cancelRestore(client));
    return 0;
  }
  // The members must not stay stopped after Ctrl-C.
  const interruption = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(name, () => interruption.abort(new StartError(`the command has received ${name}`)));
  }
  const restore = (from: RestoreSource) =>
    restoreDeployment(client, from, bumpRevision, console, interruption.signal);
  if ('backup' in source) {
    const backup = await findBackup(client, source.backup);
    console.line(`restoring ${backup}`);
    await restore({ backup });
  } else {
    const { openSnapshot } = await import('../snapshot/restore_cluster.ts');
    const snapshot = openSnapshot(source.file, skipHashCheck);
    console.line(`${source.file}: ${snapshot.title}`);
    await restore(snapshot).finally(() => snapshot.close());
  }
  console.line('the cluster serves the restored data');
  return 0;
}

/** A backup of a deleted cluster of the same name is found only by its own name. */
async function findBackup(client: DeploymentClient, wanted: string): Promise<string> {
  const { own, ofDeleted } = await client.backups();
  const found = wanted === 'latest' ? own.at(-1) : [...own, ...ofDeleted].find((n) => n === wanted);
  if (found !== undefined) return found;
  const newest = own.slice(-5).join(', ');
  if (newest !== '') {
    throw new StartError(`the bucket has no backup ${wanted}; the newest are ${newest}`);
  }
  const last = ofDeleted.at(-1);
  const hint = last ? `; the last one of a deleted cluster of this name is ${last}` : '';
  throw new StartError(`the bucket has no backup yet${hint}`);
}

await run(main);
