import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import type { Freshness } from '../../src/shared/api/freshness.ts';
import { KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { checkNearRead } from './near_reads.ts';
import { Replay } from './replay.ts';

const key = utf8('a');

/** The key exists from revision 2 on, which a client saw at 1 s. The read begins at 2 s. */
function check(freshness: Freshness, revision: number, ageMs: number, startRevision = 1) {
  const replay = new Replay();
  replay.apply({ case: 'put', value: { key } });
  const { input, output } = KV.method.range;
  const read = {
    name: 'a client',
    request: create(input, { key }),
    freshness,
    beganMs: 2_000,
    response: create(output, { header: { revision: BigInt(revision) } }),
    provenance: { clusterId: '1', revision, ageMs, readLeaseMs: 0, source: 'member' as const },
  };
  const history = { seenAtMs: (seen: number) => (seen <= 2 ? 1_000 : Infinity) };
  return () => checkNearRead(read, history, replay, { revision: startRevision, atMs: 500 });
}

it('accepts an old state that states its age, and finds every other', () => {
  const bounded = { maxStalenessMs: 3_000 };
  expect(check(bounded, 1, 1_000)).not.toThrow();
  expect(check(bounded, 1, 900)).toThrow('100 ms older than it says');
  expect(check(bounded, 1, 3_001)).toThrow('beyond its bound');
  expect(check({ isLeased: true }, 1, 1_000)).toThrow('beyond its bound');
  expect(check({ minRevision: { clusterId: '1', revision: 2 } }, 1, 1_000)).toThrow('floor');
  expect(check(bounded, 2, 0)).toThrow('differs from the model');
  expect(check(bounded, 1, 1_000, 2)).toThrow('500 ms older than it says');
});
