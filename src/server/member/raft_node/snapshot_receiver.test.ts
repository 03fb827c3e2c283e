import { beforeEach, describe, expect, it, vi } from 'vitest';
import { encodeCommand } from '../../../shared/api/command.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { votersOnly } from '../../raft/configuration.ts';
import type { InstallSnapshot } from '../../raft/message.ts';
import { writeInitialState } from '../../state/member_commands.ts';
import { ALL_KEYS } from '../../state/mvcc/key_range.ts';
import { StateMachine } from '../../state/state_machine.ts';
import { MemoryTableStore } from '../../state/store/memory_store.ts';
import { idFromUint64 } from '../identity.ts';
import { StagedSnapshot } from './snapshot_receiver.ts';

const VALUE_BYTES = 400_000;
const MEMBER = idFromUint64(1n);

/** A snapshot of three megabytes, which takes several chunks. */
function chunks(term = 1): Uint8Array[] {
  const rows = new MemoryTableStore();
  const founder = { id: 1n, name: 'm', clientUrls: [], peerUrls: [], isLearner: false };
  writeInitialState(rows, { index: 0, term: 0 }, [founder]);
  const machine = new StateMachine(rows);
  for (let index = 1; index <= 8; index++) {
    const data = encodeCommand({
      memberId: 'm',
      epoch: 1n,
      sequence: BigInt(index),
      request: {
        case: 'put',
        value: {
          key: utf8(`k${index}`),
          value: new Uint8Array(VALUE_BYTES).fill(index),
          lease: 0n,
          prevKv: false,
          ignoreValue: false,
          ignoreLease: false,
        },
      },
    });
    machine.apply({ index, term, data });
  }
  const snapshot = machine.openSnapshot();
  const list: Uint8Array[] = [];
  for (let chunk = snapshot.next(); chunk !== null; chunk = snapshot.next()) list.push(chunk);
  snapshot.close();
  return list;
}

function announce(transferId: string, index = 8, term = 1, voters = [MEMBER]): InstallSnapshot {
  const snapshot = { index, term, confState: votersOnly(voters) };
  return {
    type: 'snapshot',
    from: 'a',
    to: 'b',
    term,
    epoch: 1,
    round: 1,
    transferId,
    snapshot,
  };
}

const whole = chunks();

describe('an incoming snapshot', () => {
  let store = new MemoryTableStore();
  const values = new Map<string, Uint8Array>();
  const start = () =>
    new StagedSnapshot({
      state: store,
      loadValue: (name) => values.get(name) ?? null,
      saveValue: (name, value) => void values.set(name, value),
    });
  let staging = start();
  const take = (transferId: string, list: readonly Uint8Array[] = whole) =>
    list.map((chunk, sequence) => staging.write(transferId, sequence, chunk));

  beforeEach(() => {
    store = new MemoryTableStore();
    values.clear();
    staging = start();
  });

  it('that did not fit is tried again only with a smaller state or more room', () => {
    const [first = utf8(''), second = utf8('')] = chunks();
    const room = vi.spyOn(store, 'roomBytes');
    const begins = (roomBytes: number, stateBytes: number) => {
      room.mockReturnValue(roomBytes);
      return staging.write('t', 0, first, stateBytes);
    };
    expect(begins(1_000, 5_000)).toBe(true);
    room.mockReturnValueOnce(-limits.deletionHeadroomBytes);
    expect(staging.write('t', 1, second, 5_000)).toBe(false);
    staging = start();
    expect([5_000, 6_000, 4_900].map((bytes) => begins(1_000, bytes))).not.toContain(true);
    expect([begins(1_000, 4_000), begins(2_000, 5_000)]).toEqual([true, true]);
  });

  it('counts as refused until the member has caught up, also in its next instance', () => {
    vi.spyOn(store, 'roomBytes').mockReturnValue(-limits.deletionHeadroomBytes);
    expect(take('t')).not.toContain(true);
    staging.dropUpTo(7);
    expect([staging.isRefusing, start().isRefusing]).toEqual([true, true]);
    staging.dropUpTo(8);
    expect([staging.isRefusing, start().isRefusing]).toEqual([false, false]);
  });

  it('is complete once all chunks arrived, for its own id and index only', () => {
    expect(whole.length).toBeGreaterThan(2);
    expect(staging.isComplete(announce('t'))).toBe(false);
    whole.forEach((chunk, sequence) => {
      expect(staging.isComplete(announce('t'))).toBe(false);
      expect(staging.write('t', sequence, chunk)).toBe(true);
    });
    expect(staging.isComplete(announce('t'))).toBe(true);
    expect(staging.isComplete(announce('t'))).toBe(true);
    expect(staging.isComplete(announce('other'))).toBe(false);
    expect(staging.isComplete(announce('t', 9))).toBe(false);
    expect(staging.isComplete(announce('t', 8, 2))).toBe(false);
    store.stageInstall();
    expect(new StateMachine(store).appliedIndex).toBe(8);
    expect(store.count('kv', ALL_KEYS)).toBe(8);
  });

  it('is not installed if the leader names other members than its rows', () => {
    take('t');
    expect(staging.isComplete(announce('t', 8, 1, [MEMBER, idFromUint64(2n)]))).toBe(false);
    expect(staging.isComplete(announce('t'))).toBe(true);
  });

  it('does not change the live tables', () => {
    take('t');
    expect(store.count('kv', ALL_KEYS)).toBe(0);
  });

  it('is rejected out of order, and continues where it was', () => {
    const [first, second] = whole;
    expect(staging.write('t', 1, second ?? utf8(''))).toBe(false);
    expect(staging.write('t', 0, first ?? utf8(''))).toBe(true);
    expect(staging.write('t', 2, whole[2] ?? utf8(''))).toBe(false);
    expect(staging.write('other', 1, second ?? utf8(''))).toBe(false);
    whole.slice(1).forEach((chunk, at) => {
      expect(staging.write('t', at + 1, chunk)).toBe(true);
    });
    expect(staging.isComplete(announce('t'))).toBe(true);
    expect(staging.write('t', whole.length, whole[1] ?? utf8(''))).toBe(false);
  });

  it('is replaced by a later one', () => {
    take('old', whole.slice(0, 2));
    expect(take('new')).not.toContain(false);
    expect(staging.write('old', 2, whole[2] ?? utf8(''))).toBe(false);
    expect(staging.isComplete(announce('old'))).toBe(false);
    expect(staging.isComplete(announce('new'))).toBe(true);
    store.stageInstall();
    expect(store.count('kv', ALL_KEYS)).toBe(8);
  });

  it('can restart from its first chunk', () => {
    take('t', whole.slice(0, 2));
    expect(take('t')).not.toContain(false);
    expect(staging.isComplete(announce('t'))).toBe(true);
  });

  it('is abandoned after a damaged chunk', () => {
    const damaged = whole.map((chunk, i) =>
      i === 1 ? chunk.map((byte, at) => (at === 1_000 ? byte ^ 1 : byte)) : chunk,
    );
    const taken = take('t', damaged);
    expect(taken.at(-1)).toBe(false);
    expect(staging.isComplete(announce('t'))).toBe(false);
    expect(take('again')).not.toContain(false);
    expect(staging.isComplete(announce('again'))).toBe(true);
  });

  it.each([
    ['nothing', new Uint8Array(0), true],
    ['rubbish', utf8('not a snapshot at all'), false],
    ['a truncated chunk', whole[0]?.subarray(0, 50) ?? utf8(''), false],
  ])('rejects %s as the first chunk', (_, chunk, taken) => {
    expect(staging.write('t', 0, chunk)).toBe(taken);
    expect(staging.isComplete(announce('t'))).toBe(false);
  });
});
