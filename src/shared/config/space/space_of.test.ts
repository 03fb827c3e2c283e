import { expect, it } from 'vitest';
import { type QuotaUse, type Sizes, type Space, spaceOf } from './space_of.ts';

type Case = Sizes & QuotaUse;

const MiB = 1024 * 1024;

/** A quota of 800 MiB, in a database with room for more. */
const at = (size: number, more: Partial<Case> = {}): Case => ({
  roomBytes: 9_000 * MiB,
  quotaBytes: 800 * MiB,
  sizeBytes: size * MiB,
  ...more,
});
const withRoom = (room: number, more: Partial<Case> = {}) =>
  at(100, { roomBytes: room * MiB, ...more });
const stuckBytes = () => 50 * MiB;

it.each<[string, Case, Partial<Space>]>([
  ['half of the quota', at(400), { freeBytes: 400 * MiB, admittedBytes: 400 * MiB }],
  ['four fifths', at(640), { lackingBytes: 0, raisesAlarm: false, isQuotaNearer: true }],
  ['seven eighths', at(700), { lackingBytes: 60 * MiB, raisesAlarm: false }],
  ['more than that', at(701), { raisesAlarm: true, isFull: false, growsReserve: true }],
  ['the quota', at(800), { admittedBytes: 0, keepsReserve: false, growsReserve: false }],
  ['a slow compaction', at(800, { isOverdue: true }), { freeBytes: 0, admittedBytes: 50 * MiB }],
  ['some writes in flight', at(790, { pendingBytes: 9 * MiB }), { admittedBytes: 10 * MiB }],
  ['too many', at(790, { pendingBytes: 10 * MiB }), { admittedBytes: 0, freeBytes: 10 * MiB }],
  ['stuck deletions far from the quota', at(700, { stuckBytes }), { freeBytes: 100 * MiB }],
  ['the same beyond it', at(810, { stuckBytes }), { freeBytes: 40 * MiB }],
  ['a reader', at(1_200, { isCompactionHeld: true }), { freeBytes: 400 * MiB }],
  ['a transfer', at(1_200, { isCompactionHeld: true }), { endsTransfers: false }],
  ['a long transfer', at(1_201, { isCompactionHeld: true }), { endsTransfers: true }],
  ['a transfer that holds nothing', at(1_201), { endsTransfers: false }],
  ['values that have not moved', at(6_000, { isShrinking: true }), { freeBytes: 400 * MiB }],
  ['room for a copy', withRoom(151), { fitsCopy: true, isQuotaNearer: false }],
  ['none for it', withRoom(150), { fitsCopy: false, freeBytes: 150 * MiB }],
  ['room for the reserve', withRoom(25), { growsReserve: true, lackingBytes: 0 }],
  ['none for more of it', withRoom(24), { growsReserve: false, keepsReserve: true }],
  ['no overdraft in the headroom', withRoom(0, { isOverdue: true }), { admittedBytes: 0 }],
  ['the edge of the headroom', withRoom(0), { isFull: false, keepsReserve: true }],
  ['the headroom', withRoom(-1), { isFull: true, keepsReserve: false, mayFree: true }],
  ['deletions in flight there', withRoom(-10, { pendingBytes: 5 * MiB }), { mayFree: false }],
  ['its last part', withRoom(-20), { mayFree: false }],
  ['a disk', { roomBytes: Infinity }, { isFull: false, mayFree: true, fitsCopy: true }],
])('%s', (_, sizes, expected) => {
  expect(spaceOf(sizes, sizes)).toMatchObject(expected);
});
