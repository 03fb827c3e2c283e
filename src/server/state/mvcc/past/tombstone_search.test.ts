import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { range, Single } from '../../../../../test/support/state/single.ts';
import { rowsRead, useSmallSlices } from '../../../../../test/support/state/work.ts';
import { NOBODY } from '../../../../shared/api/auth/caller.ts';
import { HistoryRequestSchema } from '../../../../shared/api/gen/history_pb.ts';
import { RangeRequest_SortTarget as SortTarget } from '../../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../../shared/config.ts';
import { utf8 } from '../../../../shared/lib/bytes.ts';
import { META_KEY } from '../../meta.ts';
import { installBackup, receiveBackup } from '../../restore.ts';
import { STATE_SCHEMA_VERSION, UNINDEXED_VERSION } from '../../schema.ts';
import { ALL_KEYS } from '../key_range.ts';

const KEYS = 400;

function full(): Single {
  useSmallSlices();
  const member = new Single();
  member.grant(7n);
  member.put('other', '');
  for (let i = 0; i < KEYS; i++) member.put(`k${i}`, '', { lease: 7n });
  member.machine.flush();
  member.store.roomBytes = () => -1;
  return member;
}

describe('a full database', () => {
  it('does not grow by a deletion, and has its own version until the compaction', () => {
    const member = full();
    const [{ store }, bytes] = [member, member.store.sizeBytes()];
    member.delete('k', 'l');
    expect(store.sizeBytes()).toBeLessThan(bytes);
    expect(store.count('dead', ALL_KEYS)).toBe(0);
    expect(store.get('meta', META_KEY)?.[0]).toBe(UNINDEXED_VERSION);
    member.compact(member.machine.revision);
    member.machine.flush();
    expect(store.get('meta', META_KEY)?.[0]).toBe(STATE_SCHEMA_VERSION);
  });

  it('finds the past of a key that was created again, and searches for no other', () => {
    const member = full();
    const revision = BigInt(member.machine.revision);
    member.delete('k', 'l');
    member.put('k0', 'again');
    member.machine.flush();
    member.restart();
    const { machine, store } = member;
    const past = (key: string) => machine.range({ ...range(key), revision }).kvs;
    expect(past('k0')).toMatchObject([{ modRevision: 3n }]);
    expect(rowsRead(store, () => past('other'))).toBeLessThan(4);
    const history = machine.reads.history(
      create(HistoryRequestSchema, { key: utf8('k0') }),
      NOBODY,
    );
    expect(machine.budget.runWhole(history()).changes).toHaveLength(3);
  });

  it('sorts the past by value without a search for each comparison', () => {
    const member = full();
    const keys = Array.from({ length: 20 }, (_, i) => `s${10 + i}`);
    for (const [i, key] of keys.entries()) member.put(key, `${'v'.repeat(200)}${99 - i}`);
    const revision = BigInt(member.machine.revision);
    member.delete('k', 't');
    // Beyond this limit, the sort keeps only the beginnings of values.
    Object.assign(limits, { responseBytesMax: 1_000 });
    const read = (sortTarget: SortTarget) =>
      member.found('s', 't', { revision, sortTarget, keysOnly: true });
    expect(read(SortTarget.VALUE)).toEqual(keys.toReversed().map((key) => `${key}=`));
    const rows = (target: SortTarget) => rowsRead(member.store, () => read(target));
    expect(rows(SortTarget.VALUE)).toBeLessThan(rows(SortTarget.KEY) + 2 * keys.length);
  });

  it('saves a backup that restores the past', () => {
    const member = full();
    const { hash, hashRevision } = member.machine.hashKv(0);
    member.delete('k', 'l');
    const restored = new Single();
    const receiver = receiveBackup(restored.store);
    for (const chunk of member.snapshotChunks()) receiver.write(chunk);
    installBackup(restored.store, 0);
    restored.restart();
    expect(restored.machine.hashKv(hashRevision).hash).toBe(hash);
  });

  it('ends an open snapshot only when that keeps many rows', () => {
    const member = full();
    Object.assign(limits, { fullKeptBytes: 1_000 });
    const snapshot = member.machine.openSnapshot();
    member.delete('k0');
    member.machine.flush();
    expect(snapshot.isCanceled()).toBe(false);
    member.delete('k', 'l');
    const held = [member.store.count('kept', ALL_KEYS), member.machine.status.openReads];
    expect([snapshot.isCanceled(), held]).toEqual([true, [0, 0]]);
  });
});
