import { beforeEach, describe, expect, it, vi } from 'vitest';
import { ANYBODY, StreamingMember } from '../../../../test/support/member/fake_service.ts';
import { put } from '../../../../test/support/state/single.ts';
import type { Freshness } from '../../../shared/api/freshness.ts';

const KEY = { key_utf8: 'a' };
const BOUNDED = { maxStalenessMs: 1_000 };

let member: StreamingMember;
let rounds: number;

beforeEach(() => {
  member = new StreamingMember();
  rounds = 0;
  member.fakeNode.beforeConfirmed = () => void rounds++;
  write();
});

function write(): void {
  member.apply({ case: 'put', value: put('a', 'value') });
}

/** @returns the revision and the age, or the error */
async function read(freshness: Freshness | undefined, request: object = KEY, method = 'range') {
  const context = { ...ANYBODY, freshness };
  const reply = await member.dispatcher.call(`/v3/kv/${method}`, JSON.stringify(request), context);
  if (reply.status !== 200) return JSON.parse(reply.body).message;
  return reply.provenance && `revision ${reply.provenance.revision}, age ${reply.provenance.ageMs}`;
}

describe('a bounded read', () => {
  it.each([
    ['range', KEY],
    ['history', KEY],
    ['txn', { success: [{ request_range: KEY }] }],
  ])('by %s uses the proof of a default read until the bound', async (method, request) => {
    expect(await read(undefined)).toBeUndefined();
    member.environment.advance(999);
    expect([await read(BOUNDED, request, method), rounds]).toEqual(['revision 2, age 999', 1]);
    member.environment.advance(1);
    expect([await read(BOUNDED, request, method), rounds]).toEqual(['revision 2, age 0', 2]);
  });

  it('fails without a quorum once the proof is too old, even if it is serializable', async () => {
    await read(BOUNDED);
    member.fakeNode.hasQuorum = false;
    expect(await read(BOUNDED)).toBe('revision 2, age 0');
    member.environment.advance(1_000);
    expect(await read(BOUNDED, { ...KEY, serializable: true })).toContain('timed out');
  });

  it('repeats an error of the copy with a new proof', async () => {
    await read(BOUNDED);
    member.fakeNode.beforeConfirmed = write;
    expect(await read(BOUNDED, { ...KEY, revision: 3 })).toBe('revision 3, age 0');
    expect(await read(BOUNDED, { ...KEY, revision: 9 })).toContain('future revision');
  });

  it('waits for a trusted reading of the clock, and takes a read index if none comes', async () => {
    await read(BOUNDED);
    const clock = vi.spyOn(member.environment, 'trustedNowMs').mockReturnValueOnce(null);
    const held = read(BOUNDED);
    member.environment.timeMs = 400;
    await read(BOUNDED);
    expect([await held, rounds]).toEqual(['revision 2, age 400', 1]);
    clock.mockReturnValue(null);
    const stalled = read(BOUNDED);
    await member.pass(10);
    expect([await stalled, rounds]).toEqual(['revision 2, age 0', 2]);
  });
});

it('no proof serves a default read, a bound of 0, or a leased read without a lease', async () => {
  for (const freshness of [BOUNDED, undefined, { maxStalenessMs: 0 }, { isLeased: true }]) {
    await read(freshness);
  }
  expect(rounds).toBe(4);
});

it('a floor needs its revision in its cluster, and alone is a bound of five seconds', async () => {
  const floor = (revision: number, clusterId = '12') => ({ minRevision: { clusterId, revision } });
  await read(BOUNDED);
  member.fakeNode.beforeConfirmed = write;
  member.environment.advance(4_999);
  expect(await read(floor(2))).toBe('revision 2, age 4999');
  expect(await read(floor(3))).toBe('revision 3, age 0');
  member.environment.advance(5_000);
  expect(await read(floor(3))).toBe('revision 4, age 0');
  expect(await read(floor(9))).toContain('from before a restore');
  expect(await read(floor(1, '13'))).toContain('from another cluster');
});

it('a transaction that writes states no provenance, so that no cache keeps it', async () => {
  expect(await read(BOUNDED, { success: [{ request_put: KEY }] }, 'txn')).toBeUndefined();
  expect(member.machine.revision).toBe(3);
});
