import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { withEvents } from '../../../../test/support/state/events.ts';
import {
  brief,
  deleteRange,
  ops,
  range,
  Single,
  txn,
} from '../../../../test/support/state/single.ts';
import { INTERNAL } from '../../../shared/api/auth/caller.ts';
import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import {
  type DeleteRangeResponse,
  RangeRequest_SortOrder as Order,
  RangeResponseSchema,
  RangeRequest_SortTarget as Target,
  type TxnResponse,
} from '../../../shared/api/gen/rpc_pb.ts';
import { encodeJson } from '../../../shared/api/json/json.ts';
import { encodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { KEPT_BYTES_MAX, responseLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import { StateMachine } from '../state_machine.ts';
import { MemoryTableStore } from '../store/memory_store.ts';
import { ResponseRoom } from './response_room.ts';

const KEYS = 300;
const VALUE_BYTES = 20_000;
/** The limit of a response: ten values. */
const responseBytesMax = 10 * VALUE_BYTES;
const ALL = ['k', 'l'] as const;

/** Counts the rows of large values that were read. */
class CountingStore extends MemoryTableStore {
  valuesRead = 0;

  override get(...[table, key]: Parameters<MemoryTableStore['get']>): Uint8Array | null {
    if (table === 'value') this.valuesRead++;
    return super.get(table, key);
  }

  override getAll(...[table, keys]: Parameters<MemoryTableStore['getAll']>) {
    if (table === 'value') this.valuesRead += keys.length;
    return super.getAll(table, keys);
  }
}

const keyOf = (i: number): string => `k${String(i).padStart(3, '0')}`;

/** A member with that many large values, all of them in the store. */
function memberWith(store: CountingStore, keys: number, needsPrevKv: boolean): Single {
  const member = new Single();
  member.store = store;
  const memory = { ...limits, responseBytesMax };
  member.machine = new StateMachine(store, { memory, needsPrevKv: () => needsPrevKv });
  member.enableFeatures();
  for (let i = 0; i < keys; i++) member.put(keyOf(i), 'v'.repeat(VALUE_BYTES));
  member.machine.flush();
  store.valuesRead = 0;
  return member;
}

describe('a response that is too large', () => {
  let member: Single;
  let store: CountingStore;

  beforeEach(() => {
    store = new CountingStore();
    member = memberWith(store, KEYS, false);
  });

  /** The member rejects the response, and the rest of the values stays where it is. */
  function expectCutOff(bytes: number): void {
    expect(bytes).toBeGreaterThan(responseBytesMax);
    expect(bytes).toBeLessThan(2 * responseBytesMax);
    expect(store.valuesRead).toBeLessThan(KEYS / 2);
  }

  /** What a stream would get of the range. */
  function firstKeys(request: ReturnType<typeof range>): KeyValue[] {
    const { budget, reads } = member.machine;
    return budget.runWhole(reads.range(request, INTERNAL)(new ResponseRoom(responseBytesMax))).kvs;
  }

  const bytesOf = (kvs: readonly KeyValue[]): number =>
    kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);

  it.each([
    ['in key order', {}],
    ['in another order', { sortTarget: Target.MOD }],
    ['at an old revision', { revision: BigInt(KEYS) }],
  ])('ends a range %s', (_, fields) => {
    expectCutOff(bytesOf(firstKeys(range(...ALL, fields))));
    expect(member.range(...ALL, fields)).toMatch(/too large .*: use a limit/);
  });

  it('ends the ranges of a transaction together', () => {
    const all = ops.range(...ALL);
    const { responses } = member.txn({ success: [all, all, all] }) as TxnResponse;
    const sizes = responses.map(({ response }) =>
      bytesOf(response.case === 'responseRange' ? response.value.kvs : []),
    );
    expectCutOff(sizes.reduce((sum, size) => sum + size));
  });

  it('keeps only the first ones of a range in another order with a high limit', () => {
    const fields = { sortTarget: Target.MOD, sortOrder: Order.DESCEND, limit: 500n };
    const kvs = firstKeys(range(...ALL, fields));
    expect(bytesOf(kvs)).toBeGreaterThan(responseBytesMax);
    expect(bytesOf(kvs)).toBeLessThan(2 * responseBytesMax);
  });

  it('puts all keys of a transaction, without all previous values', () => {
    const success = Array.from({ length: 100 }, (_, i) => ops.put(keyOf(i), 'x', { prevKv: true }));
    const { responses } = member.txn({ success }) as TxnResponse;
    const previous = responses.flatMap(({ response }) =>
      response.case === 'responsePut' ? (response.value.prevKv ?? []) : [],
    );
    expectCutOff(bytesOf(previous));
    expect(member.found(keyOf(99))).toEqual([expect.stringContaining('k099=x')]);
  });

  it('is not one with only the keys, in the order of their values', () => {
    const start = 'v'.repeat(VALUE_BYTES);
    for (let i = 0; i < 30; i++) member.put(keyOf(i), start + String(99 - i));
    const fields = { sortTarget: Target.VALUE, keysOnly: true };
    const { kvs } = member.machine.range(range('k000', 'k030', fields));
    const keys = Array.from({ length: 30 }, (_, i) => keyOf(29 - i));
    expect(kvs.map(({ key }) => textOf(key))).toEqual(keys);
  });

  it('deletes the whole range, without all previous values', () => {
    const response = member.delete(...ALL, true) as DeleteRangeResponse;
    expect(response.deleted).toBe(BigInt(KEYS));
    expectCutOff(bytesOf(response.prevKvs));
    expect(member.found(...ALL)).toEqual([]);
  });

  it('is not one with only a few of the keys in another order', () => {
    const fields = { sortTarget: Target.CREATE, sortOrder: Order.DESCEND, limit: 2n };
    const { kvs, more, count } = member.machine.range(range(...ALL, fields));
    expect(kvs.map((kv) => brief(kv).slice(0, 4))).toEqual(['k299', 'k298']);
    expect({ more, count }).toEqual({ more: true, count: BigInt(KEYS) });
  });

  it('is not one with only keys', () => {
    expect(member.machine.range(range(...ALL, { keysOnly: true })).kvs).toHaveLength(KEYS);
  });
});

it('many small keys are packed, and too many are refused', () => {
  const member = new Single();
  for (let i = 0; i < KEYS; i++) member.put(keyOf(i), `${(i * 37) % KEYS}`);
  const encoded = () =>
    [Target.KEY, Target.VALUE, Target.MOD].map((sortTarget) => {
      const response = member.machine.range(range(...ALL, { sortTarget, limit: 100n }));
      return [
        encodeJson(RangeResponseSchema, response, true),
        encodeBinary(RangeResponseSchema, response),
      ];
    });
  const [unpacked, usual] = [encoded(), { ...responseLimits }];
  onTestFinished(() => void Object.assign(responseLimits, usual));
  Object.assign(responseLimits, { keysMax: 100, unpackedKeysMax: 10 });
  expect(encoded()).toEqual(unpacked);
  for (const sortTarget of [Target.KEY, Target.MOD]) {
    expect(member.range(...ALL, { sortTarget })).toMatch('(more than 100 keys): use a limit');
  }
  const value = txn({ success: [ops.range(...ALL), ops.put('z')] });
  const { error, refusal } = member.apply({ case: 'txn', value });
  expect([error, member.found('z')]).toEqual([null, ['z=']]);
  expect(refusal?.message).toMatch('the request was done');
});

it('a deletion keeps few previous values, although watchers want them all', () => {
  const member = memberWith(new CountingStore(), KEYS, true);
  const { events } = withEvents(member.apply({ case: 'deleteRange', value: deleteRange(...ALL) }));
  expect(events).toHaveLength(KEYS);
  const kept = events.reduce((sum, { prevKv }) => sum + (prevKv?.value.length ?? 0), 0);
  expect(kept).toBeLessThanOrEqual(limits.watchPreviousBytesMax);
});

it('a deletion of a range reads no values', () => {
  const store = new CountingStore();
  const member = memberWith(store, 50, false);
  member.delete(...ALL);
  expect(store.valuesRead).toBe(0);
});

it('large values behind small ones are read as the reader gets to them', () => {
  const store = new CountingStore();
  const member = memberWith(store, KEYS, false);
  for (let i = 0; i < 90; i++) member.put(`a${i}`);
  member.machine.flush();
  member.range('a', 'l');
  expect(store.valuesRead).toBeLessThan(50);
});

describe('keys with 24 MB of values', () => {
  const keys = Array.from({ length: 24 }, (_, i) => keyOf(i));
  let member: Single;

  beforeEach(() => {
    member = new Single();
    member.enableFeatures();
    for (const key of keys) member.put(key, key.repeat(250_000));
  });

  it('have them at an old revision', () => {
    const revision = BigInt(member.machine.revision);
    for (const key of [...keys, ...keys]) member.put(key, 'small');
    member.machine.flush();
    const { kvs } = member.machine.range(range(...ALL, { revision }));
    const ends = kvs.map(({ value }) => textOf(value.subarray(999_996)));
    expect(ends).toEqual(keys);
  });

  it('cannot all be written again by one transaction', () => {
    const success = keys.map((key) => ops.put(key, '', { ignoreValue: true }));
    const { revision } = member.machine;
    expect(member.txn({ success })).toMatch(`more than ${KEPT_BYTES_MAX / 2 ** 20} MiB`);
    expect(member.machine.revision).toBe(revision);
    expect(member.txn({ success: success.slice(0, 16) })).toMatchObject({ succeeded: true });
  });
});
