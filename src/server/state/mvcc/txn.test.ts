import { beforeEach, describe, expect, it, vi } from 'vitest';
import { eventsFrom, withEvents } from '../../../../test/support/state/events.ts';
import {
  brief,
  type CompareFields,
  ops,
  Single,
  txn,
} from '../../../../test/support/state/single.ts';
import type { TxnResponse } from '../../../shared/api/gen/rpc_pb.ts';
import {
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
} from '../../../shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { hasPut, isReadOnlyTxn } from './txn.ts';

const FUTURE = 'etcdserver: mvcc: required revision is a future revision';
const COMPACTED = 'etcdserver: mvcc: required revision has been compacted';

describe('txn', () => {
  let member: Single;
  beforeEach(() => {
    member = new Single();
    member.put('a', 'm');
    member.put('b', 'm');
    member.put('a', 'n');
  });

  // a: created at 2, changed at 4, version 2, value n. b: created and changed at 3.
  it.each<[CompareFields, boolean]>([
    [{ key: utf8('a'), target: Target.VERSION, targetUnion: { case: 'version', value: 2n } }, true],
    [
      { key: utf8('a'), target: Target.CREATE, targetUnion: { case: 'createRevision', value: 2n } },
      true,
    ],
    [{ key: utf8('a'), target: Target.MOD, targetUnion: { case: 'modRevision', value: 4n } }, true],
    [{ key: utf8('a'), target: Target.LEASE, targetUnion: { case: 'lease', value: 0n } }, true],
    [
      { key: utf8('a'), target: Target.VALUE, targetUnion: { case: 'value', value: utf8('n') } },
      true,
    ],
    [
      {
        key: utf8('a'),
        target: Target.VALUE,
        result: Result.LESS,
        targetUnion: { case: 'value', value: utf8('na') },
      },
      true,
    ],
    [
      {
        key: utf8('a'),
        target: Target.MOD,
        result: Result.GREATER,
        targetUnion: { case: 'modRevision', value: 4n },
      },
      false,
    ],
    [
      {
        key: utf8('a'),
        target: Target.MOD,
        result: Result.NOT_EQUAL,
        targetUnion: { case: 'modRevision', value: 3n },
      },
      true,
    ],
    // The value for another target counts as zero, and so does a missing one.
    [
      { key: utf8('a'), target: Target.VERSION, targetUnion: { case: 'modRevision', value: 2n } },
      false,
    ],
    [{ key: utf8('a'), target: Target.MOD, result: Result.GREATER }, true],
    // For a missing key, all numbers are zero, and no comparison of its value holds.
    [{ key: utf8('x'), target: Target.VERSION }, true],
    [
      {
        key: utf8('x'),
        target: Target.CREATE,
        result: Result.LESS,
        targetUnion: { case: 'createRevision', value: 1n },
      },
      true,
    ],
    [
      { key: utf8('x'), target: Target.VALUE, targetUnion: { case: 'value', value: utf8('') } },
      false,
    ],
    [
      {
        key: utf8('x'),
        target: Target.VALUE,
        result: Result.NOT_EQUAL,
        targetUnion: { case: 'value', value: utf8('q') },
      },
      false,
    ],
    // Every key of the range must match. An empty range counts as one missing key.
    [{ key: utf8('a'), rangeEnd: utf8('c'), target: Target.VERSION, result: Result.GREATER }, true],
    [
      {
        key: utf8('a'),
        rangeEnd: utf8('c'),
        target: Target.VALUE,
        targetUnion: { case: 'value', value: utf8('n') },
      },
      false,
    ],
    [
      {
        key: utf8('a'),
        rangeEnd: utf8('\0'),
        target: Target.CREATE,
        result: Result.LESS,
        targetUnion: { case: 'createRevision', value: 4n },
      },
      true,
    ],
    [{ key: utf8('x'), rangeEnd: utf8('z'), target: Target.VERSION }, true],
    [
      {
        key: utf8('x'),
        rangeEnd: utf8('z'),
        target: Target.MOD,
        result: Result.GREATER,
        targetUnion: { case: 'modRevision', value: 1n },
      },
      false,
    ],
  ])('compare %#', (compare, succeeded) => {
    expect(member.txn({ compare: [compare] })).toMatchObject({ succeeded });
  });

  it('writes in one revision, and its reads see its earlier writes', () => {
    const response = member.txn({
      success: [
        ops.range('a'),
        ops.put('c', '1'),
        ops.range('c'),
        ops.delete('b'),
        ops.range('\0', '\0'),
      ],
    }) as TxnResponse;
    const seen = response.responses.map(({ response: { value } }) => [
      Number(value?.header?.revision),
      value && 'kvs' in value ? value.kvs.map(brief).join() : '',
    ]);
    expect(seen).toEqual([
      [4, 'a=n'],
      [5, ''],
      [5, 'c=1'],
      [5, ''],
      [5, 'a=n,c=1'],
    ]);
    expect(member.machine.revision).toBe(5);
  });

  it('does not change the revision if it only reads or deletes nothing', () => {
    member.txn({});
    member.txn({ success: [ops.range('a')] });
    expect(member.txn({ success: [ops.delete('x')] })).toMatchObject({
      responses: [{ response: { value: { header: { revision: 4n } } } }],
    });
    expect(member.machine.revision).toBe(4);
  });

  it('evaluates the compares of nested transactions before any operation', () => {
    const inner = {
      compare: [{ key: utf8('c'), target: Target.VERSION, result: Result.GREATER }],
      success: [ops.put('d', 'yes')],
      failure: [ops.put('d', 'no')],
    };
    const response = member.txn({ success: [ops.put('c', '1'), ops.txn(inner)] }) as TxnResponse;
    expect(member.found('d')).toEqual(['d=no']);
    const nested = response.responses[1]?.response.value;
    expect(nested).toMatchObject({ succeeded: false, header: { revision: 0n } });
    expect(member.machine.revision).toBe(5);
  });

  it('is rejected as a whole if a check fails on the selected branch', () => {
    const future = ops.range('a', '', { revision: 5n });
    expect(member.txn({ success: [ops.put('c'), future] })).toBe(FUTURE);
    expect(member.txn({ success: [ops.put('c'), ops.txn({ success: [future] })] })).toBe(FUTURE);
    expect(member.txn({ success: [ops.put('c'), ops.put('d', '', { lease: 9n })] })).toMatch(
      /lease/,
    );
    const neither = ops.put('c', '', { ignoreValue: true, lease: 9n });
    expect(member.txn({ success: [neither] })).toBe('etcdserver: key not found');
    expect(member.found('c', 'e')).toEqual([]);
    expect(member.machine.revision).toBe(4);
    expect(member.txn({ success: [ops.put('c')], failure: [future] })).toMatchObject({
      succeeded: true,
    });
  });

  it('reports an invalid put before an invalid range, like etcd', () => {
    const range = ops.range('a', '', { revision: 99n });
    expect(member.txn({ success: [range, ops.put('c', '', { lease: 9n })] })).toMatch(/lease/);
  });

  it('rejects a compacted revision on the selected branch', () => {
    member.compact(3);
    expect(member.txn({ success: [ops.range('a', '', { revision: 2n }), ops.put('c')] })).toBe(
      COMPACTED,
    );
    expect(member.found('c')).toEqual([]);
  });

  it('is atomic and ordered for watchers', () => {
    const request = txn({ success: [ops.put('z', '1'), ops.delete('a', 'c'), ops.put('y', '2')] });
    const { events, revision } = withEvents(member.apply({ case: 'txn', value: request }));
    expect(events.map(({ type, kv }) => `${type} ${kv && brief(kv)} @${kv?.modRevision}`)).toEqual([
      '0 z=1 @5',
      '1 a= @5',
      '1 b= @5',
      '0 y=2 @5',
    ]);
    expect(revision).toBe(5);
    const [replayed] = eventsFrom(member.machine, 5, true);
    expect(replayed?.events).toEqual(events);
  });

  it('classifies its writes', () => {
    expect(isReadOnlyTxn(txn({ success: [ops.range('a')], failure: [ops.txn({})] }))).toBe(true);
    expect(isReadOnlyTxn(txn({ failure: [ops.delete('a')] }))).toBe(false);
    expect(hasPut(txn({ success: [ops.txn({ failure: [ops.put('a')] })] }))).toBe(true);
    expect(hasPut(txn({ success: [ops.delete('a')] }))).toBe(false);
  });
});

it('a transaction with many writes reads their rows together, and sees each as it is', () => {
  const member = new Single();
  const names = Array.from({ length: 90 }, (_, i) => `k${100 + i}`);
  // A third of the keys is live, a third deleted, and a third new.
  for (const [i, name] of names.entries()) if (i % 3 < 2) member.put(name, 'old');
  for (const [i, name] of names.entries()) if (i % 3 === 1) member.delete(name);
  member.machine.flush();
  member.restart();
  const [get, getAll] = [vi.spyOn(member.store, 'get'), vi.spyOn(member.store, 'getAll')];
  const compare = names.map((name, i) => ({
    key: utf8(name),
    target: Target.VERSION,
    targetUnion: { case: 'version', value: i % 3 === 0 ? 1n : 0n } as const,
  }));
  const success = names.map((name) => ops.put(name, 'new'));
  expect(member.txn({ compare, success })).toMatchObject({ succeeded: true });
  // The store in memory reads several rows one by one.
  const listed = getAll.mock.calls.flatMap(([, keys]) => keys).length;
  expect([getAll.mock.calls.length, get.mock.calls.length - listed]).toEqual([4, 0]);
  const kvs = names.map((_, i) => ({ version: i % 3 === 0 ? 2n : 1n }));
  expect(member.range('k', 'l')).toMatchObject({ kvs });
  expect(member.found('k101', '', { revision: 61n })).toEqual(['k101=old']);
});
