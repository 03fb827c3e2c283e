import { create, type DescMessage, type MessageInitShape } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { cases } from '../../../test/support/cases.ts';
import { Rig } from '../../../test/support/state/rig.ts';
import { Single } from '../../../test/support/state/single.ts';
import { fullLife, life, live, sealedLife } from '../../../test/support/state/steps.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import {
  DeleteRangeRequestSchema,
  LeaseGrantRequestSchema,
  PutRequestSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../shared/config.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { execute } from './commands.ts';
import { readMeta } from './meta.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';
import { GuardedStore } from './store/guarded_store.ts';
import { MemoryTableStore } from './store/memory_store.ts';
import { Store } from './store/store.ts';

// The same tests with limits so small that every page, row, cache and chunk fills up.
vi.mock('../../shared/config.ts', async (original) => {
  const config = await original<typeof import('../../shared/config.ts')>();
  const limits = {
    ...config.limits,
    overlayCommandsMax: 5,
    historyRowBytes: 60,
    largeVersionBytes: 4,
    largeValuesWriteBytes: 60,
    movedRecordsPerStep: 3,
    movedBytesPerStep: 20,
    compactionRowsPerStep: 2,
    snapshotChunkBytes: 80,
    kvCacheEntriesMax: 2,
    kvCacheBytesMax: 200,
    versionIndexBytesMax: 150,
    historyCacheRowsMax: 2,
    historyCacheBytesMax: 600,
    scanPageRowsMax: 2,
    scanPageBytes: 100,
    compactionBatchVersionsMin: 2,
    sliceRows: 4,
    tombstoneSearchBytesMax: 1_000,
    keyCountsBytesMax: 1_000,
    fullKeptBytes: 60,
    sliceObjects: 40,
  };
  return { ...config, limits };
});

const SCHEMAS = {
  put: PutRequestSchema,
  deleteRange: DeleteRangeRequestSchema,
  leaseGrant: LeaseGrantRequestSchema,
} as const;

function request<C extends keyof typeof SCHEMAS>(
  name: C,
  fields: MessageInitShape<(typeof SCHEMAS)[C]>,
): Command['request'] {
  return { case: name, value: create<DescMessage>(SCHEMAS[name], fields) } as Command['request'];
}

describe('state machine with tiny limits compared with the model', () => {
  it('uses many small rows', () => {
    const member = new Single();
    for (let i = 0; i < 20; i++) member.put('a', 'x'.repeat(50));
    member.machine.flush();
    expect(member.store.count('history', ALL_KEYS)).toBe(20);
    expect(member.snapshotChunks().length).toBeGreaterThan(10);
  });

  it('returns the same responses', () => {
    fc.assert(
      fc.property(fc.oneof(life, life, sealedLife), (steps) => live(new Rig(), steps)),
      { numRuns: cases(250), seed: 20_260_102 },
    );
  });

  it('returns them without the tombstones that a full database has dropped', () => {
    fc.assert(
      fc.property(fullLife, (steps) => live(new Rig(), steps)),
      { numRuns: cases(150), seed: 20_261_228 },
    );
  });

  it('knows the replaced version, regardless of how it is looked up', () => {
    const key = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h').map(utf8);
    const command = fc.oneof(
      fc.record({ key, value: key }).map((fields) => request('put', fields)),
      fc.record({ key, prevKv: fc.boolean() }).map((fields) => request('put', fields)),
      fc.record({ key, lease: fc.constant(7n) }).map((fields) => request('put', fields)),
      fc.record({ key }).map((fields) => request('deleteRange', fields)),
    );
    fc.assert(
      fc.property(fc.array(command, { maxLength: 80, size: 'max' }), (commands) => {
        const rig = new Rig();
        rig.command(request('leaseGrant', { ID: 7n, TTL: 60n }));
        for (const each of commands) {
          rig.command(each);
          rig.flush();
        }
        rig.checkAll();
      }),
      { numRuns: cases(100), seed: 20_261_122 },
    );
  });

  it('ignores a put that was rolled back', () => {
    const store = new MemoryTableStore();
    const parts = new Store(new GuardedStore(store), readMeta(store), {
      memory: { ...limits, versionIndexBytesMax: 1_000 },
      needsPrevKv: () => false,
    });
    const put = (name: string) => {
      const outcome = execute(parts, request('put', { key: utf8(name) }));
      parts.flush();
      return outcome?.changes[0]?.version.version;
    };
    expect([put('a'), put('a')]).toEqual([1, 2]);
    parts.mvcc.put(utf8('a'), { value: utf8('x'), lease: 0n });
    parts.rollback();
    expect([...'bcdef'].map(put)).toEqual([1, 1, 1, 1, 1]);
    expect(put('a')).toBe(3);
  });
});
