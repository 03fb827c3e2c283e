import { create } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { SealOpenSchema, SealSchema } from '../../../src/shared/api/gen/command_pb.ts';
import { ReadLeasesRequestSchema } from '../../../src/shared/api/gen/read_lease_pb.ts';
import { LeaseGrantRequestSchema } from '../../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import { commandRequest, rangeRequest } from './requests.ts';
import type { Rig } from './rig.ts';
import { deleteRange, ops, put, range, txn } from './single.ts';

/** One event in the life of a member. */
export type Step = (rig: Rig) => void;

const command: fc.Arbitrary<Step> = fc
  .tuple(
    commandRequest,
    fc.constantFrom(false, false, false, false, true),
    fc.constantFrom(0n, 0n, 0n, 0n, 0n, 0n, 0n, 1n, 2n),
  )
  .map(
    ([make, repeated, onlyInTerm]) =>
      (rig) =>
        rig.command(make(rig.revision), repeated, onlyInTerm),
  );

/** Random puts rarely attach two keys to a lease before it ends. */
const sharedLease: fc.Arbitrary<Step> = fc.constant((rig) => {
  rig.command({ case: 'leaseGrant', value: create(LeaseGrantRequestSchema, { ID: 1n, TTL: 9n }) });
  for (const key of ['a', 'b']) rig.command({ case: 'put', value: put(key, '', { lease: 1n }) });
});

const read: fc.Arbitrary<Step> = rangeRequest.map((make) => (rig) => rig.check(make(rig.revision)));

const upkeep: fc.Arbitrary<Step> = fc.constantFrom<Step>(
  (rig) => rig.flush(),
  (rig) => rig.flush(),
  (rig) => rig.sync(),
  (rig) => rig.sync(),
  (rig) => rig.crash(),
  (rig) => rig.writeLargeValues(),
  (rig) => rig.compactSlice(),
  (rig) => rig.compactSlice(),
  (rig) => rig.compactSlice(),
  (rig) => rig.moveLargeValues(true),
  (rig) => rig.moveLargeValues(false),
  (rig) => rig.snapshot('open'),
  (rig) => rig.snapshot('chunk'),
  (rig) => rig.snapshot('chunk'),
  (rig) => rig.snapshot('install'),
);

/** Mostly commands, with reads, flushes, crashes, compaction and snapshots in between. */
export const life: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    { weight: 24, arbitrary: command },
    { weight: 1, arbitrary: sharedLease },
    { weight: 9, arbitrary: read },
    { weight: 18, arbitrary: upkeep },
  ),
  { minLength: 1, maxLength: 80, size: 'max' },
);

const filling = fc.boolean().map(
  (isFull): Step =>
    (rig) => {
      rig.isFull = isFull;
      rig.flush();
    },
);

/** Random commands rarely delete several keys and create them again. */
const churn = fc.subarray(['a', 'aa', 'b', 'c', 'd', 'e']).map(
  (keys): Step =>
    (rig) => {
      rig.command({ case: 'deleteRange', value: deleteRange(keys[1] ?? 'a', 'z') });
      if (keys.length % 2 === 0) rig.flush();
      for (const key of keys) rig.command({ case: 'put', value: put(key, `${rig.revision}`) });
    },
);

/** The same in a database that is often full. */
export const fullLife = fc.array(fc.oneof(command, churn, filling, read, upkeep, upkeep), {
  maxLength: 50,
  size: 'max',
});

const prefixes = fc.subarray(['', 'a', 'aa', 'b', 'c'].map(utf8), { maxLength: 2 });

/** Requests of which only a part is under a prefix, or that attach a key to a lease. */
const crossing = fc.constantFrom<Step>(
  (rig) => rig.command({ case: 'txn', value: txn({ success: [ops.put('c'), ops.put('aa')] }) }),
  (rig) => rig.check(range('aa', '\0')),
  (rig) => {
    rig.command({
      case: 'leaseGrant',
      value: create(LeaseGrantRequestSchema, { ID: 9n, TTL: 9n }),
    });
    rig.command({ case: 'put', value: put('b', '', { lease: 9n }) });
  },
);

const sealing: fc.Arbitrary<Step> = fc.oneof(
  fc
    .record({ declare: prefixes, remove: prefixes, durationMs: fc.constantFrom(0, 0, 500, 2_000) })
    .map((fields): Step => {
      const value = create(ReadLeasesRequestSchema, fields);
      return (rig) => rig.command({ case: 'readLeases', value });
    }),
  fc.constant<Step>((rig) => rig.command({ case: 'seal', value: create(SealSchema) })),
  fc.constantFrom(0, 0, 1).map(
    (back): Step =>
      (rig) => {
        const generation = BigInt(Math.max(0, rig.sealGeneration - back));
        rig.command({ case: 'sealOpen', value: create(SealOpenSchema, { generation }) });
      },
  ),
);

/** The same with read leases. Most lives have none, because they refuse many writes. */
export const sealedLife: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(command, crossing, sealing, read, upkeep),
  {
    minLength: 1,
    maxLength: 80,
    size: 'max',
  },
);

/** Runs the steps, then compares everything, before and after a complete compaction. */
export function live(rig: Rig, steps: readonly Step[]): void {
  for (const step of steps) step(rig);
  rig.checkAll();
  rig.compactFully();
  rig.checkAll();
  rig.flush();
  rig.checkLargeValues();
  rig.sync();
  rig.crash();
  rig.checkAll();
}
