import { expect, it } from 'vitest';
import { receiveBackup } from '../../src/server/state/restore.ts';
import { SnapshotReceiver } from '../../src/server/state/snapshot.ts';
import { StateMachine } from '../../src/server/state/state_machine.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { Single } from '../support/state/single.ts';
import { inScratch } from './scratch.ts';

const RATIO_MAX = 1.15;
const BYTES = 1_500_000;
const SIZES = [100, 500, 800, 880, 1_000, 1_100, 1_500, 2_000, 3_000, 4_100, 20_000, 1_500_000];

function ofOneSize(bytes: number) {
  return (sender: Single): void => {
    const count = Math.max(3, BYTES / (bytes + 200));
    for (let i = 0; i < count; i++) put(sender, `data/${String(i).padStart(15, '0')}`, bytes);
  };
}

/** Keys in no order, most of them written again or deleted, and a compaction of the first part. */
function mixed(sender: Single): void {
  const prng = seededPrng(1);
  for (let i = 0; i < 3_000; i++) {
    const key = `data/${intBetween(prng, 0, 1_000)}`;
    if (prng.next() < 0.1) sender.delete(key);
    else put(sender, key, Math.floor(10 * 2_000 ** prng.next()));
  }
  sender.compact(1_000);
  while (sender.machine.compactSlice());
}

function put(sender: Single, key: string, bytes: number): void {
  sender.put(key, 'v'.repeat(bytes));
  if (sender.machine.needsFlush()) sender.machine.flush();
}

it.each([
  ...SIZES.map((bytes) => [`values of ${bytes} bytes`, ofOneSize(bytes)] as const),
  ['mixed values with history', mixed] as const,
])('a staged snapshot takes the space of its state: %s', async (name, fill) => {
  const sent = await inScratch(`sender of ${name}`, (scratch) => {
    const sender = new Single();
    sender.machine = new StateMachine(scratch.store());
    sender.enableFeatures();
    fill(sender);
    const chunks = sender.snapshotChunks();
    return { chunks, bytes: sender.machine.sizeBytes, hash: sender.machine.hashKv(0) };
  });
  for (const way of ['peer', 'backup']) {
    await inScratch(`${way} of ${name}`, (scratch) => {
      const store = scratch.store();
      const receiver = way === 'peer' ? new SnapshotReceiver(store) : receiveBackup(store);
      for (const chunk of sent.chunks) receiver.write(chunk);
      const ratio = scratch.sql.databaseBytes / sent.bytes;
      console.log(`${name}, as a ${way}: ${ratio.toFixed(2)}`);
      expect(ratio).toBeLessThan(RATIO_MAX);
      store.stageInstall();
      const machine = new StateMachine(store);
      expect([machine.hashKv(0), machine.largeValues.areMoving]).toEqual([sent.hash, false]);
    });
  }
});
