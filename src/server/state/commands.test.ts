import { create } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { commandRequest } from '../../../test/support/state/requests.ts';
import { ops, put, txn } from '../../../test/support/state/single.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import { RangeRequestSchema } from '../../shared/api/gen/rpc_pb.ts';
import { must } from '../../shared/lib/assert.ts';
import { evaluate, execute } from './commands.ts';
import { readMeta } from './meta.ts';
import { evaluateRange } from './mvcc/range.ts';
import { Run } from './run.ts';
import { GuardedStore } from './store/guarded_store.ts';
import { MemoryTableStore } from './store/memory_store.ts';
import { Store } from './store/store.ts';

function newParts(store = new MemoryTableStore()): Store {
  return new Store(new GuardedStore(store), readMeta(store));
}

/** Everything that can be read, at every revision. */
function contentsOf({ mvcc, leases, alarms }: Store): unknown {
  const answers: unknown[] = [mvcc.revision, mvcc.compactRevision, alarms.active];
  for (let revision = Math.max(1, mvcc.compactRevision); revision <= mvcc.revision; revision++) {
    const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), revision: BigInt(revision) };
    answers.push(
      mvcc.budget.runWhole(
        evaluateRange(new Run({ mvcc, leases }, 0), create(RangeRequestSchema, all)),
      ),
    );
  }
  for (const lease of leases.list(null, Infinity))
    answers.push(lease, [...leases.keysOf(lease.id)]);
  answers.push([...mvcc.history.from(0)]);
  return answers;
}

/** A put whose evaluation throws after it has changed the state. */
function breakingPut(key: string): Command['request'] {
  const request = put(key, 'x');
  let calls = 0;
  Object.defineProperty(request, 'prevKv', {
    get() {
      // The evaluator reads the field once before the put, and once more for the response.
      if (++calls === 2) throw new TypeError('this evaluator has a bug');
      return false;
    },
  });
  return { case: 'put', value: request };
}

describe('a command', () => {
  it('that throws has no effect and returns an internal error', () => {
    const parts = newParts();
    execute(parts, { case: 'put', value: put('a', '1') });
    const before = contentsOf(parts);
    const { error, changes } = must(execute(parts, breakingPut('a')), 'it is short');
    expect(error?.message).toBe('etcdserver: internal error');
    expect(changes).toEqual([]);
    expect(contentsOf(parts)).toEqual(before);
    const breaking = breakingPut('b');
    const op = ops.put('b');
    if (breaking.case === 'put') op.request = { case: 'requestPut', value: breaking.value };
    const value = txn({ success: [ops.put('c'), ops.delete('a'), op] });
    expect(execute(parts, { case: 'txn', value })?.error?.message).toMatch(/internal/);
    expect(contentsOf(parts)).toEqual(before);
    expect(execute(parts, { case: 'put', value: put('a', '2') })?.changes).toHaveLength(1);
  });

  it('that is rolled back leaves no changes', () => {
    const step = fc.tuple(commandRequest, fc.constantFrom('keep', 'take back', 'flush'));
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
        const parts = newParts();
        for (const [make, fate] of steps) {
          const request = make(BigInt(parts.mvcc.revision));
          if (fate === 'flush') parts.flush();
          if (fate !== 'take back') execute(parts, request);
          else expectTakenBack(parts, request);
        }
      }),
      { numRuns: 100, seed: 11 },
    );
  });
});

function expectTakenBack(parts: Store, request: Command['request']): void {
  const before = contentsOf(parts);
  const { unflushedBytes } = parts;
  try {
    evaluate(parts, request);
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
  }
  parts.rollback();
  expect(contentsOf(parts)).toEqual(before);
  expect(parts.unflushedBytes).toBe(unflushedBytes);
}
