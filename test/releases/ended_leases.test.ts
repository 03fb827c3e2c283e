import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { endLeases } from '../../src/server/state/end_leases.ts';
import { resetClusterIdentity } from '../../src/server/state/reset_cluster_identity.ts';
import { receiveBackup } from '../../src/server/state/restore.ts';
import { INTERNAL } from '../../src/shared/api/auth/caller.ts';
import { SnapshotStream } from '../../src/shared/api/backup/snapshot_stream.ts';
import { encodeCommand } from '../../src/shared/api/command.ts';
import { limits } from '../../src/shared/config.ts';
import { runWhole } from '../../src/shared/lib/sliced.ts';
import { Single } from '../support/state/single.ts';
import { BACKUP, ownReleases } from './recording.ts';

/** The lease to which store.mjs attaches keys. */
const LEASE = 77n;
const ORIGIN = { memberId: 'another member', epoch: 1n, sequence: 1n };

const releases = readdirSync(ownReleases, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name);

function received(release: string): Single {
  const member = new Single();
  const [file, receiver] = [new SnapshotStream(), receiveBackup(member.store)];
  const bytes = gunzipSync(readFileSync(join(ownReleases, release, BACKUP)));
  for (const chunk of file.push(bytes)) receiver.write(chunk);
  for (const chunk of file.finish()) receiver.write(chunk);
  member.store.stageInstall();
  return member;
}

function contentOf(member: Single) {
  resetClusterIdentity(member.store, 1_000);
  member.restart();
  const { machine } = member;
  while (machine.compactSlice());
  return { hash: machine.hashKv(0), keyCount: machine.keyCount, leases: machine.leases() };
}

it.for(releases)('a restore ends a lease in a backup of %s as a revocation does', (release) => {
  const [ended, revoked] = [received(release), received(release)];
  expect(runWhole(endLeases(ended.store, ({ lease }) => lease === LEASE, limits))).toBe(1);
  revoked.restart();
  const { keyCount, appliedIndex, appliedTerm } = revoked.machine;
  const value = { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID: LEASE } as const;
  const data = encodeCommand({ ...INTERNAL, ...ORIGIN, request: { case: 'leaseRevoke', value } });
  revoked.machine.apply({ index: appliedIndex + 1, term: appliedTerm, data });
  revoked.machine.flush();
  expect(revoked.machine.keyCount).toBeLessThan(keyCount);
  expect(contentOf(ended)).toEqual(contentOf(revoked));
});
