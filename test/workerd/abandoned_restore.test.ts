import { runInDurableObject } from 'cloudflare:test';
import { expect, it } from 'vitest';
import type { RestoreStatus, RestoreStep } from '../../src/shared/api/backup/restore_step.ts';
import { framedChunk, snapshotHead } from '../../src/shared/api/backup/snapshot_file.ts';
import { concatBytes } from '../../src/shared/lib/bytes.ts';
import { Single } from '../support/state/single.ts';
import { memberObject, put, readValue, until, untilWritable } from './client.ts';

const NAMES = ['m1', 'm2', 'm3'];
const id = '0123456789abcdef'.repeat(2);

/** Repeats a step until the status of the member passes, also across its restart. */
function step(name: string, taken: RestoreStep, isDone: (status: RestoreStatus) => boolean) {
  const take = async () => memberObject(name).restoreInPlace(taken);
  return until(
    () => take().catch(() => null),
    (status) => status !== null && isDone(status),
  );
}

async function backupFile(): Promise<Uint8Array> {
  const head = snapshotHead({ version: '', cluster: '', revision: 0, index: 0, term: 0 });
  const body = concatBytes([head, ...new Single().snapshotChunks().map(framedChunk)]);
  return concatBytes([body, new Uint8Array(await crypto.subtle.digest('SHA-256', body))]);
}

it('members that lack the backup continue once the command of a restore is silent', async () => {
  for (const name of NAMES) await untilWritable(name);
  await put('key', 'old');
  const members = NAMES.map((name) => ({ name, url: `do://${name}` }));
  for (const name of NAMES) {
    await step(name, { kind: 'stop', id, members }, ({ stoppedBy }) => stoppedBy.includes(id));
  }
  const write = { kind: 'write', id, at: 0, isLast: true, bytes: await backupFile() } as const;
  await step('m1', write, ({ isComplete }) => isComplete);

  for (const name of NAMES) {
    await runInDurableObject(memberObject(name), async (_, { storage }) => {
      expect(await storage.getAlarm()).not.toBeNull();
      storage.sql.exec("UPDATE meta SET value = 0 WHERE name = 'restoreUntil'");
      await storage.setAlarm(Date.now());
    });
  }
  for (const name of ['m2', 'm3']) {
    await step(name, { kind: 'status' }, ({ stoppedBy }) => stoppedBy.length === 0);
  }
  await untilWritable('m2');
  expect(await readValue('key', 'm2')).toBe('old');
  // This member cannot know whether the others have installed the backup.
  expect((await memberObject('m1').restoreInPlace({ kind: 'status' })).stoppedBy).toEqual([id]);
});
