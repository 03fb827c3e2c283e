import { describe, expect, it } from 'vitest';
import { leaseInfo, Single } from '../../../test/support/state/single.ts';
import { storedRows, storedSnapshot } from '../../../test/support/state/stored.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { installBackup, receiveBackup } from './restore.ts';

function stored(version: number): Single {
  const member = new Single();
  member.store = storedRows(version);
  member.restart();
  return member;
}

function restored(version: number): Single {
  const member = new Single();
  const receiver = receiveBackup(member.store);
  for (const chunk of storedSnapshot(version)) receiver.write(chunk);
  receiver.finish();
  installBackup(member.store, 0);
  member.restart();
  return member;
}

describe('rows of version 3', () => {
  const live = [`large=${'second '.repeat(150)}`, `old=${'before '.repeat(150)}`, 'small=1'];

  it('are read whole, with their history', () => {
    const member = stored(3);
    expect(member.found('\0', '\0')).toEqual(live);
    expect(member.found('large', '', { revision: 4n })).toEqual([`large=${'first '.repeat(170)}`]);
    expect(member.found('gone', '', { revision: 6n })).toEqual([`gone=${'deleted '.repeat(130)}`]);
    expect(leaseInfo(member.machine, 7n, true)?.keys.map(textOf)).toEqual(['large']);
  });

  it('can be moved back for an earlier release', () => {
    const member = stored(3);
    const { largeValues } = member.machine;
    do member.machine.moveLargeValues(false);
    while (largeValues.areMoving);
    member.restart();
    expect(member.found('\0', '\0')).toEqual(live);
    expect(member.store.count('value', { start: new Uint8Array(0), end: null })).toBe(0);
  });
});

describe.each([
  ['rows', stored],
  ['snapshots', restored],
])('%s of version 5', (_, open) => {
  it('are read before and after the deletion whose tombstones they lack', () => {
    const member = open(5);
    const at = (revision: bigint) => member.found('\0', '\0', { revision });
    expect(at(5n)).toEqual(['again=1', 'gone=1', 'later=1', 'stays=1']);
    expect(at(6n)).toEqual(['later=1', 'stays=1']);
    expect(at(8n)).toEqual(['again=2', 'stays=1']);
  });
});
