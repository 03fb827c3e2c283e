import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { create } from '@bufbuild/protobuf';
import { readSnapshotHead } from '../../src/shared/api/backup/snapshot_file.ts';
import { WatchCreateRequestSchema } from '../../src/shared/api/gen/rpc_pb.ts';
import { pick } from '../sim/random.ts';
import { holds } from '../sim/violation.ts';
import { CallError } from './doors/door.ts';
import { watchByHttp } from './doors/json.ts';
import { ALL, prefixRange } from './keys.ts';
import { eventually, insist } from './patience.ts';
import type { Scene } from './scene.ts';
import type { Site } from './site.ts';

export interface Backup {
  /** A file, or the name of a backup in the bucket. */
  readonly name: string;
  readonly revision: number;
}

/** Saves a backup while clients write, or waits until the deployment has saved a new one. */
export async function backUp(scene: Scene, directory: string): Promise<Backup> {
  const { site, prng, replay } = scene;
  if (site.plan.backup === 'bucket') {
    return insist('a backup in the bucket', async () => {
      const { status, text } = await site.request(0, '/backups');
      const name: string = (status === 200 && JSON.parse(text).backups.at(-1)?.name) || '';
      const revision = Number(/-r(\d+)-/.exec(name)?.[1]);
      if (revision > replay.revision) return { name, revision };
      throw CallError.lost(`the bucket has ${text}`);
    });
  }
  const name = join(directory, 'backup.db');
  await eventually('Y7', async () => {
    const endpoint = pick(prng, site.shape.urls);
    const failure = await site.shape.command([
      'snapshot',
      '--endpoint',
      endpoint,
      ...site.snapshotFlags,
      name,
    ]);
    return failure && `no snapshot is saved: ${failure}`;
  });
  return { name, revision: readSnapshotHead(readFileSync(name)).info.revision };
}

/**
 * Restores by the commands of the manual. New directories cannot know of an earlier restore of the
 * backup, so their revision is raised by more each time.
 * @param count 1 for the first restore of this backup
 * @returns the revision at which the cluster continues
 */
export async function restore(site: Site, { name }: Backup, count: number): Promise<number> {
  const { shape, plan } = site;
  const source = plan.backup === 'bucket' ? '--backup' : '--snapshot';
  const failure =
    plan.backup === 'directory' && shape.restoreOffline
      ? await shape.restoreOffline(name, count * 1_000_000)
      : await shape.command(['restore', ...site.restoreFlags, source, name]);
  holds(failure === null, 'Y7', () => `the restore fails: ${failure}`);
  await shape.start();
  await site.logIn();
  return insist('a watch from the first revision', () => compactRevisionOf(site));
}

/** A restore marks its revision as compacted, and later writes do not hide that one. */
async function compactRevisionOf(site: Site): Promise<number> {
  const request = create(WatchCreateRequestSchema, { ...prefixRange(ALL), startRevision: 1n });
  const options = { request, requireLeader: false, signal: AbortSignal.timeout(5_000) };
  try {
    for await (const { compactRevision } of watchByHttp(site.target(0), options)) {
      if (compactRevision > 0n) return Number(compactRevision);
    }
  } catch (error) {
    throw CallError.lost(error);
  }
  throw CallError.lost('the watch was not canceled as compacted');
}
