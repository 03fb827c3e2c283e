import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { suspend } from '../../../../test/support/member/tasks.ts';
import { increment, put, Single } from '../../../../test/support/state/single.ts';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { SealOpenSchema, SealSchema } from '../../../shared/api/gen/command_pb.ts';
import { ReadLeasesRequestSchema, SealPhase } from '../../../shared/api/gen/read_lease_pb.ts';
import { DeleteRangeRequestSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import type { ProposalOutcome } from '../raft_node/proposals.ts';
import type { WriteResult } from '../requests/raft_requests.ts';
import { waitAtLeast } from './lease_wait.ts';

const SEAL = { case: 'seal', value: create(SealSchema) } as const;
const PUT = { case: 'put', value: put('flags/a', '1') } as const;

function sealedMember(...keys: string[]): FakeMember {
  const single = new Single();
  single.enableFeatures();
  for (const key of keys) single.apply({ case: 'put', value: put(key, '') });
  const value = create(ReadLeasesRequestSchema, { declare: [utf8('flags/')] });
  single.apply({ case: 'readLeases', value });
  single.apply(SEAL);
  return new FakeMember({}, single);
}

/** Increments a counter under the prefix. The list gets the outcome. */
function count(
  member: FakeMember,
  context: Partial<typeof ANONYMOUS> = {},
): ProposalOutcome<WriteResult>[] {
  const outcomes: ProposalOutcome<WriteResult>[] = [];
  const value = increment('flags/n');
  member.requests.write({ case: 'increment', value }, value, { ...ANONYMOUS, ...context }, (each) =>
    outcomes.push(each),
  );
  return outcomes;
}

const phaseOf = (member: FakeMember) => member.machine.seal.record.phase;

describe('a write under a seal', () => {
  it('waits for the lease and the margin at a follower, and is then applied once', async () => {
    const member = sealedMember();
    member.fakeNode.leader = '2';
    const first = count(member);
    await member.pass(2_499);
    const second = count(member);
    await member.pass(0);
    expect([first, second, member.keys()]).toEqual([[], [], []]);
    await member.pass(1);
    expect([...first, ...second]).toMatchObject(
      [1n, 2n].map((value) => ({ result: { response: { value } } })),
    );
    await member.pass(20_000);
    expect(member.single.found('flags/n')).toEqual(['flags/n=2']);
    expect(member.sealKeeper.status).toEqual({ waitingWrites: 0, waits: 2, waitedMs: 2_501 });
  });

  it('takes effect once if its client repeats it during the wait', async () => {
    const member = sealedMember();
    const attempts = [0, 1].map((since) => count(member, { idempotency: { key: 'k', since } }));
    await member.pass(2_500);
    expect(attempts.flat().map(({ result }) => result?.response)).toMatchObject([
      { value: 1n },
      { value: 1n },
    ]);
  });

  it('fails at its deadline, and is never applied', async () => {
    const member = sealedMember();
    const outcomes = count(member, { timeoutMs: 1_000 });
    await member.pass(1_000);
    expect(outcomes).toEqual([{ error: EtcdError.of('deadlineExceeded') }]);
    await member.pass(20_000);
    expect([member.keys(), phaseOf(member)]).toEqual([[], SealPhase.OPEN]);
  });

  it('waits again for a later seal, from the start', async () => {
    const member = sealedMember();
    const outcomes = count(member);
    await member.pass(2_000);
    const generation = BigInt(member.machine.seal.record.generation);
    member.apply({ case: 'sealOpen', value: create(SealOpenSchema, { generation }) });
    member.apply(SEAL);
    await member.pass(2_499);
    expect(outcomes).toEqual([]);
    await member.pass(1);
    expect(outcomes).toMatchObject([{ result: { error: null } }]);
  });

  it('is refused when too many bytes wait, unless it is a release', async () => {
    const member = sealedMember('flags/lock');
    const bytes = member.environment.config.memory.pendingProposalBytesMax;
    member.apply(PUT);
    member.sealKeeper.keep({ bytes, deadlineMs: 5_000, done: () => {} });
    const outcomes = count(member);
    await member.pass(0);
    expect(outcomes).toEqual([{ error: EtcdError.of('tooManyKeptWrites') }]);
    const value = create(DeleteRangeRequestSchema, { key: utf8('flags/lock') });
    member.requests.propose({ case: 'deleteRange', value }, ANONYMOUS, () => {});
    await member.pass(0);
    expect(member.sealKeeper.status.waitingWrites).toBe(2);
  });
});

describe('the keeper of the seal', () => {
  it('waits the whole time in a new instance, and asks for an alarm meanwhile', async () => {
    const earlier = sealedMember();
    earlier.single.apply(PUT);
    const member = new FakeMember({}, earlier.single);
    expect(suspend(member.sealKeeper)).toBe(2_500);
    await member.pass(2_499);
    expect(phaseOf(member)).toBe(SealPhase.CLOSING);
    await member.pass(1);
    expect([phaseOf(member), suspend(member.sealKeeper)]).toEqual([SealPhase.OPEN, null]);
  });

  it('seals only for a reader that comes a second after the last write', async () => {
    const member = sealedMember();
    count(member);
    await member.pass(60_000);
    member.apply(PUT);
    await member.pass(999);
    member.apply({ case: 'put', value: put('other') });
    member.sealKeeper.leaseWanted();
    await member.pass(1);
    expect(phaseOf(member)).toBe(SealPhase.OPEN);
    member.sealKeeper.leaseWanted();
    await member.pass(0);
    expect(phaseOf(member)).toBe(SealPhase.SEALED);
  });
});

describe('waitAtLeast', () => {
  it.each([
    ['timers catch up after a stall', (ms: number) => Math.max(ms, 3_000), 4_000],
    ['the clock is set forward', (ms: number) => (ms > 0 ? ms + 60_000 : 0), 1_000],
    ['the clock is set back', (ms: number) => (ms > 0 ? ms - 60_000 : 0), 2_000],
  ])('ends on time when %s', (_what, databaseMs, endMs) => {
    const clock = new FakeEnvironment();
    clock.databaseClockMs = () => databaseMs(clock.timeMs);
    const ends: number[] = [];
    waitAtLeast(clock, 1_000, () => ends.push(clock.timeMs));
    clock.advance(100_000);
    expect(ends).toEqual([endMs]);
  });
});
