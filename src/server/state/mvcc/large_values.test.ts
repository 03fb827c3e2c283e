import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Single } from '../../../../test/support/state/single.ts';
import { limits } from '../../../shared/config.ts';
import { ALL_KEYS } from './key_range.ts';

describe('a large value', () => {
  let member: Single;
  beforeEach(() => {
    member = new Single();
    member.enableFeatures();
    member.machine.flush();
  });

  const large = (name: string) => name.repeat(limits.largeValuesWriteBytes / 4);
  const stored = () => member.store.count('value', ALL_KEYS);

  it('is written once, in the flush or before it', () => {
    const written = vi.spyOn(member.store, 'put');
    for (const name of ['a', 'b', 'c']) member.put(name, large(name));
    member.machine.writeLargeValues();
    expect(stored()).toBe(0);
    member.put('d', large('d'));
    member.machine.writeLargeValues();
    expect(stored()).toBe(4);
    member.put('e', large('e'));
    member.machine.flush();
    expect(stored()).toBe(5);
    const rows = written.mock.calls.filter(([table]) => table === 'value').map(([, put]) => put);
    expect(rows.map(({ length }) => length)).toEqual([4, 1]);
  });

  it('is written again with its command after a crash', () => {
    for (const name of ['a', 'b', 'c', 'd']) member.put(name, large(name));
    member.machine.writeLargeValues();
    member.restart();
    expect(member.found('a')).toEqual([]);
    member.put('a', large('z'));
    member.machine.flush();
    member.restart();
    expect(member.found('a')).toEqual([`a=${large('z')}`]);
  });

  it('is read without the row of its key if the index knows the place', () => {
    member.put('a', large('a'));
    member.machine.flush();
    // Fills the cache, so that the value must be read.
    for (let i = 0; i < 600; i++) member.put('other', large('x'));
    member.machine.flush();
    const read = vi.spyOn(member.store, 'get');
    expect(member.found('a')).toEqual([`a=${large('a')}`]);
    expect(read.mock.calls.map(([table]) => table)).toEqual(['value']);
  });
});
