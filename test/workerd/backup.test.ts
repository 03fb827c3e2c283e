import { env } from 'cloudflare:workers';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { BackupTask } from '../../src/server/member/maintenance/backup_task.ts';
import { listBackups } from '../../src/shared/api/backup/backup.ts';
import { SnapshotStream } from '../../src/shared/api/backup/snapshot_stream.ts';
import type { ClusterDefinition } from '../../src/shared/api/clusters/definition.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { FakeMember } from '../support/member/fake_member.ts';
import { installed, Single } from '../support/state/single.ts';

const HOUR_MS = 3_600_000;
const START_MS = Date.parse('2026-12-23T18:00:00Z');
const bucket = env.BUCKET;

/** A leader whose backups go to the runtime's R2. */
class Rig {
  readonly member: FakeMember;
  readonly task: BackupTask;

  constructor(definition: ClusterDefinition | null = null, timeMs = START_MS) {
    const hours = { backupIntervalMs: 24 * HOUR_MS, backupRetentionMs: 72 * HOUR_MS };
    this.member = new FakeMember({ cluster: 'backup-test', definition, ...hours });
    const { environment, fakeNode } = this.member;
    environment.timeMs = timeMs;
    environment.nextSlice = (callback) => void setTimeout(callback, 0);
    this.task = new BackupTask(environment, fakeNode.node, bucket);
  }

  /** Lets hours pass, and does what the alarm of the object does. */
  async pass(hours: number): Promise<void> {
    const { environment } = this.member;
    environment.timeMs += hours * HOUR_MS;
    const dueMs = this.task.dueAtMs();
    if (dueMs !== null && dueMs <= environment.timeMs) await this.task.run();
  }
}

const names = async () => (await listBackups(bucket, 'backup-test')).map(({ name }) => name);

beforeEach(async () => {
  await bucket.delete(await names());
});

describe('scheduled backups', () => {
  it('restore the state, also if it is larger than one part', async () => {
    const rig = new Rig();
    const { single } = rig.member;
    for (let i = 0; i < 14; i++) single.put(`k${i}`, `${i % 10}`.repeat(1_000_000));
    const expected = single.machine.hashKv(0);
    const nextSlice = vi.spyOn(rig.member.environment, 'nextSlice');
    await rig.pass(0);
    expect(nextSlice.mock.calls.length).toBeGreaterThan(2);
    const [name = ''] = await names();
    expect(name).toMatch(/^backup-test\/20261223T180000Z-r15-[0-9a-f]+\.snapshot$/);
    const object = must(await bucket.get(name), 'the backup');
    expect(object.size).toBeGreaterThan(2 * limits.backupPartBytes);
    const file = new SnapshotStream();
    const chunks = file.push(new Uint8Array(await object.arrayBuffer()));
    const machine = installed([...chunks, ...file.finish()]);
    expect(machine.hashKv(0)).toEqual(expected);
  });

  it('begin with the first data of a cluster', async () => {
    const rig = new Rig();
    expect(rig.task.dueAtMs()).toBeNull();
    rig.member.single.grant(1n);
    await rig.pass(0);
    expect(await names()).toHaveLength(1);
  });

  it('of a deleted cluster neither count for the next one of its name nor expire', async () => {
    const deleted = new Rig();
    deleted.member.single.put('a');
    await deleted.pass(0);
    const createdMs = START_MS + HOUR_MS;
    const plan = { name: 'room', members: [], jurisdiction: null, limits: {}, auth: null };
    const rig = new Rig({ ...plan, createdMs, replacedMs: createdMs - 1 }, createdMs);
    rig.member.single.put('a');
    expect(rig.task.dueAtMs()).toBeGreaterThan(createdMs);
    await rig.pass(1);
    expect(await names()).toHaveLength(2);
    for (const hours of [1_000, 1_000]) {
      rig.member.single.put('a');
      await rig.pass(hours);
    }
    const days = (await names()).map((name) => name.slice(12, 20));
    expect(days).toEqual(['20261223', '20270203', '20270317']);
  });

  it('are due an interval after the last one, if anything has changed', async () => {
    const rig = new Rig();
    rig.member.single.put('a');
    await rig.pass(0);
    expect(rig.task.dueAtMs()).toBeNull();
    await rig.pass(48);
    expect(await names()).toHaveLength(1);
    rig.member.single.put('a');
    await rig.pass(0);
    expect(await names()).toHaveLength(2);
    rig.member.single.put('a');
    await rig.pass(23);
    expect(await names()).toHaveLength(2);
    await rig.pass(1);
    expect(await names()).toHaveLength(3);
  });

  it('are deleted when their successor is older than the retention', async () => {
    const rig = new Rig();
    for (let day = 0; day < 6; day++) {
      rig.member.single.put('a');
      await rig.pass(day === 0 ? 0 : 24);
    }
    const kept = (await names()).map((name) => name.slice(12, 20));
    expect(kept).toEqual(['20261224', '20261225', '20261226', '20261227', '20261228']);
    await bucket.put('backup-test/notes.txt', 'not a backup');
    rig.member.single.put('a');
    await rig.pass(1_000);
    expect((await names()).map((name) => name.slice(12, 20))).toEqual(['20261228', '20270208']);
    expect(await bucket.get('backup-test/notes.txt')).not.toBeNull();
  });

  it('are saved by the leader only, and a new leader knows those of the last one', async () => {
    const rig = new Rig();
    rig.member.single.put('a');
    await rig.pass(0);
    const successor = new Rig();
    successor.member.single.put('a');
    successor.member.fakeNode.leader = '2';
    expect(successor.task.dueAtMs()).toBeNull();
    successor.member.fakeNode.leader = '1';
    successor.member.single.put('b');
    await successor.pass(1);
    expect(await names()).toHaveLength(1);
    await successor.pass(23);
    expect(await names()).toHaveLength(2);
  });

  it('that failed are repeated later, and leave nothing behind', async () => {
    const rig = new Rig();
    const { environment, single, fakeNode } = rig.member;
    single.put('a', 'x'.repeat(1_000_000));
    environment.nextSlice = (callback) => {
      // The leader has become a follower, and got a snapshot.
      fakeNode.single = new Single();
      fakeNode.single.put('a');
      setTimeout(callback, 0);
    };
    for (let i = 0; i < 9; i++) single.put(`k${i}`, 'x'.repeat(1_000_000));
    await rig.pass(0);
    expect(await names()).toEqual([]);
    expect(environment.logged).toEqual([
      'warn: the backup to the bucket failed: a snapshot has replaced the state',
    ]);
    expect(rig.task.dueAtMs()).toBe(environment.timeMs + limits.backupRetryMs);
  });
});
