import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import {
  applyWhole,
  deleteRange,
  installed,
  leaseInfo,
  ops,
  Single,
  txn,
} from '../../../test/support/state/single.ts';
import { useSmallSlices } from '../../../test/support/state/work.ts';
import { encodeCommand } from '../../shared/api/command.ts';
import { type Command, IdempotencySchema, SealSchema } from '../../shared/api/gen/command_pb.ts';
import { ReadLeasesRequestSchema } from '../../shared/api/gen/read_lease_pb.ts';
import { LeaseRevokeRequestSchema } from '../../shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { META_KEY } from './meta.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';
import { STATE_SCHEMA_VERSION, UNFINISHED_VERSION } from './schema.ts';
import { SEALED } from './seal.ts';

const KEYS = 400;
const KEY = create(IdempotencySchema, {
  digest: new Uint8Array(16),
  fingerprint: new Uint8Array(8),
  bytesMax: 4 * 1024 * 1024,
});

function filled(value = 'v'): Single {
  const member = new Single();
  member.enableFeatures();
  member.grant(7n);
  member.put('text', 'no number');
  for (let i = 0; i < KEYS; i++) member.put(`k${i}`, value, i % 4 ? { lease: 7n } : { ttl: 60n });
  member.machine.flush();
  return member;
}

const txnOf = (...success: ReturnType<typeof ops.put>[]): Command['request'] => ({
  case: 'txn',
  value: txn({ success }),
});

/** Applies the command, with a restart after each slice that has written. */
function outcomeOf(member: Single, request: Command['request']) {
  const idempotency = request.case === 'leaseRevoke' ? {} : { idempotency: KEY };
  const data = encodeCommand({ memberId: 'm2', epoch: 1n, sequence: 1n, request, ...idempotency });
  const entry = { index: member.machine.appliedIndex + 1, term: 1, data };
  const { hash } = member.machine.hashKv(0);
  let [result, restarts] = [member.machine.apply(entry), 0];
  while (result === null) {
    result = member.machine.apply(entry, () => {
      member.restart();
      expect(member.store.get('meta', META_KEY)?.[0]).toBe(UNFINISHED_VERSION);
      if (restarts++ % 8 === 0) expect(member.machine.hashKv(0).hash).toBe(hash);
    });
  }
  const { machine, store } = member;
  machine.flush();
  expect(store.get('meta', META_KEY)?.[0]).toBe(STATE_SCHEMA_VERSION);
  const tables = ['kv', 'dead', 'lease', 'deadline', 'idempotency', 'meta'] as const;
  const rows = tables.map((table) =>
    store.scan(table, ALL_KEYS, Infinity).map(({ key, value }) => `${key}:${value}`),
  );
  return { restarts, state: { error: result.error?.message, rows } };
}

describe('a command in slices ends with the rows that a single slice writes', () => {
  const deletion = { case: 'deleteRange', value: deleteRange('k', 'l', true) } as const;
  it.each<[string, Command['request'], string?]>([
    ['a deletion', deletion],
    ['one whose response the idempotency record does not keep', deletion, 'v'.repeat(800)],
    ['a revocation', { case: 'leaseRevoke', value: create(LeaseRevokeRequestSchema, { ID: 7n }) }],
    [
      'a transaction',
      txnOf(
        ops.increment('n'),
        ops.delete('k1', 'k3'),
        ops.txn({ success: [ops.range('k', 'l'), ops.delete('k', 'l')] }),
        ops.put('z'),
      ),
    ],
    [
      'one that deletes its own put',
      txnOf(ops.txn({ success: [ops.put('k9')] }), ops.txn({ success: [ops.delete('k', '\0')] })),
    ],
  ])('%s', (_, request, value) => {
    const [first, second] = [filled(value), filled(value)];
    const whole = outcomeOf(first, request);
    useSmallSlices();
    const sliced = outcomeOf(second, request);
    expect([whole.restarts, whole.state.error]).toEqual([0, undefined]);
    expect(sliced.restarts).toBeGreaterThan(10);
    expect(sliced.state).toEqual(whole.state);
  });
});

describe('a long command', () => {
  it('changes nothing if its last operation fails', () => {
    const member = filled();
    useSmallSlices();
    const { error } = member.apply(txnOf(ops.delete('k', 'l'), ops.increment('text')));
    expect([error?.code, member.machine.keyCount]).toEqual([9, KEYS + 1]);
  });

  it('changes nothing if its last key is under a seal', () => {
    const member = filled();
    useSmallSlices();
    const value = create(ReadLeasesRequestSchema, { declare: [utf8('t')] });
    member.apply({ case: 'readLeases', value });
    member.apply({ case: 'seal', value: create(SealSchema) });
    expect(member.delete('k', 'u')).toBe(SEALED.message);
    expect(member.machine.keyCount).toBe(KEYS + 1);
  });

  it('is missing from a snapshot that was opened before it', () => {
    const member = filled();
    useSmallSlices();
    const snapshot = member.machine.openSnapshot();
    const data = member.encode({ case: 'deleteRange', value: deleteRange('k', 'l') }, 2, 1);
    const chunks: (Uint8Array | null)[] = [];
    applyWhole(member.machine, { index: snapshot.index + 1, term: 1, data }, () =>
      chunks.push(snapshot.next()),
    );
    const copy = installed([
      ...chunks.filter((chunk) => chunk !== null),
      ...member.snapshotChunks(snapshot),
    ]);
    expect(copy.hashKv(0)).toEqual(member.machine.hashKv(copy.revision));
    expect(leaseInfo(copy, 7n, true)?.keys).toHaveLength(0.75 * KEYS);
    expect([...copy.deadlines.upTo(Infinity)]).toHaveLength(0.25 * KEYS);
  });
});
