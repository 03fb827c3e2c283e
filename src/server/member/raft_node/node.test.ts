import { expect, it } from 'vitest';
import { seededPrng } from '../../../shared/lib/prng.ts';
import { votersOnly } from '../../raft/configuration.ts';
import type { LossNotice } from '../../raft/message.ts';
import { StorageLossError } from '../../raft/storage_loss.ts';
import { MemoryTableStore } from '../../state/store/memory_store.ts';
import type { MemberDisk } from '../../storage/member_disk.ts';
import { Node } from './node.ts';

const NOTICE: LossNotice = {
  type: 'lossNotice',
  from: 'b',
  to: 'a',
  term: 0,
  epoch: 1,
  knownEpoch: 7,
  match: 0,
  matchTerm: 0,
  lastIndex: Number.MAX_SAFE_INTEGER,
};

/** Tells a member without rows that it has lost some. @returns the errors that end the member */
function endsWith(checkCurrentInstance: () => void): Error[] {
  const tasks: (() => void)[] = [];
  const ends: Error[] = [];
  const rows = {
    hardState: { term: 0, vote: null },
    lastIndex: 0,
    commit: 0,
    epoch: 0,
    leader: null,
  };
  const disk: Partial<MemberDisk> = {
    state: new MemoryTableStore(),
    load: () => ({
      ...rows,
      sleep: null,
      snapshot: { index: 0, term: 0, confState: votersOnly([]) },
    }),
    loadValue: () => null,
    saveEpoch: () => {},
    logOverflow: () => 0,
    gate: (send) => send(),
    sync: (done) => done(null),
    checkCurrentInstance,
  };
  const node = new Node(
    {
      memberId: 'a',
      initialMembers: [],
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1_000,
      quiesceAfterMs: 0,
      snapshotCount: 8,
      snapshotCatchUpEntries: 4,
      prng: seededPrng(1),
    },
    {
      disk: disk as MemberDisk,
      links: { send: () => {}, sendSnapshot: () => {} },
      nowMs: () => 0,
      wallClockMs: () => 0,
      setAlarm: () => {},
      soon: (callback) => tasks.push(callback),
      nextSlice: (callback) => tasks.push(callback),
      defer: (callback) => tasks.push(callback),
      log: () => {},
      fatal: (error) => ends.push(error),
    },
  );
  node.start();
  node.receive([NOTICE], () => {});
  for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task();
  return ends;
}

it('ends when it has lost data, even if its database then fails', () => {
  expect(endsWith(() => {})).toEqual([expect.any(StorageLossError)]);
  const failure = new Error('disk I/O error');
  const fail = () => {
    throw failure;
  };
  expect(endsWith(fail)).toEqual([failure]);
});
