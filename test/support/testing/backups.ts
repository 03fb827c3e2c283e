import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DeploymentClient } from '../../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../../src/cli/snapshot/restore_deployment.ts';
import { saveSurvivor } from '../../../src/cli/snapshot/save_snapshot.ts';
import { StoredSnapshot } from '../../../src/cli/snapshot/stored_snapshot.ts';
import { BackendExport } from '../../../src/node/backend/backend_export.ts';
import { BackendImport } from '../../../src/node/backend/backend_import.ts';
import { Console } from '../../../src/node/common/console.ts';
import { BUMP_REVISION } from '../../../src/shared/config/restore.ts';
import { OPERATOR_TOKEN, type Site } from './site.ts';

/** The chunks of a snapshot. */
export type Backup = readonly Uint8Array[];

/** As `edgetcd snapshot` with the operator's token, which needs no quorum. */
export async function save(site: Site, cluster?: string): Promise<Backup> {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  try {
    const path = join(directory, 'backup.db');
    await sped(site, saveSurvivor(operatorOf(site, cluster), path));
    const snapshot = StoredSnapshot.open(path);
    const chunks = Array.from(snapshot.chunks(), (chunk) => Uint8Array.from(chunk));
    snapshot.close();
    return chunks;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** What is left of a backup after `etcdctl snapshot save`. */
export function throughEtcdFormat(
  backup: Backup,
  codec = { BackendExport, BackendImport },
): Backup {
  const writes: [Uint8Array, number][] = [];
  const target = new codec.BackendExport({
    write: (bytes, at) => writes.push([Uint8Array.from(bytes), at]),
  });
  for (const chunk of backup) target.write(chunk);
  const file = new Uint8Array(target.finish());
  for (const [bytes, at] of writes) file.set(bytes, at);
  const read = (at: number, length: number) => file.subarray(at, at + length);
  return [...new codec.BackendImport({ bytes: file.length, read }).chunks()];
}

/** As `edgetcd restore --in-place`. */
export function restore(
  site: Site,
  backup: Backup,
  cluster?: string,
  bumpRevision = BUMP_REVISION,
): Promise<void> {
  const silent = new Console('error', { write: () => {} });
  return sped(
    site,
    restoreDeployment(operatorOf(site, cluster), { chunks: () => backup }, bumpRevision, silent),
  );
}

export function operatorOf({ binding }: Site, cluster?: string): DeploymentClient {
  const url = `http://etcd${cluster ? `/clusters/${cluster}` : ''}`;
  return new DeploymentClient([url], OPERATOR_TOKEN, (to, init) =>
    binding.fetch(to, init as RequestInit),
  );
}

/** These commands also wait in real time, so the clock may only run some times faster. */
export async function sped<T>({ clock }: Site, work: Promise<T>): Promise<T> {
  const done = work.then(() => true);
  while (!(await Promise.race([done, sleep(20)]))) await clock.advance(100);
  return work;
}
