import { describe, expect, it } from 'vitest';
import { deleteRange, put } from '../../../test/support/state/single.ts';
import { Client, requests } from '../../../test/support/watch/client.ts';
import { Member } from '../../../test/support/watch/member.ts';
import type { WatchResponse } from '../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../shared/config.ts';

const KEYS = 12;
const VALUE = 'v'.repeat(200_000);
/** The revision of the deletion. */
const LARGE = KEYS + 3;
const ALL = ['k', 'l', { prevKv: true }] as const;

/** A member with some megabytes of values, and a small key behind them. */
function filled(): Member {
  const member = new Member();
  for (let i = 0; i < KEYS; i++) member.write({ case: 'put', value: put(`k${i}`, VALUE) });
  putAt(member, 'z');
  member.machine.flush();
  return member;
}

function putAt(member: Member, key: string): void {
  member.write({ case: 'put', value: put(key, '1') });
  member.apply();
}

function deleteAll(member: Member): void {
  member.write({ case: 'deleteRange', value: deleteRange('a', 'zz') });
  member.apply();
}

function compact(member: Member): void {
  const revision = BigInt(member.leader.machine.revision);
  const $typeName = 'etcdserverpb.CompactionRequest' as const;
  member.write({ case: 'compaction', value: { $typeName, revision, physical: false } });
  member.apply();
}

/** For each response, the number of its events that have their previous value. */
function countsOf(responses: readonly WatchResponse[]): number[] {
  return responses.map(({ events }) => events.filter(({ prevKv }) => prevKv?.value.length).length);
}

describe.each(['live', 'from history'])('a large revision, %s,', (when) => {
  function watched(key: string, end: string, fragment = false): Client {
    const member = filled();
    const client = new Client(member);
    if (when !== 'live') deleteAll(member);
    client.watch(key, end, { prevKv: true, fragment, startRevision: BigInt(LARGE) });
    if (when === 'live') deleteAll(member);
    member.settle();
    client.responses.shift();
    expect(client.largestBytes).toBeLessThan(limits.watchPieceBytes + 2 * VALUE.length);
    return client;
  }

  it('is one response that is read in pieces', () => {
    expect(countsOf(watched('k', 'l').responses)).toEqual([KEYS]);
  });

  it('comes in fragments on request', () => {
    const { responses } = watched('k', 'l', true);
    expect(countsOf(responses)).toEqual([3, 3, 3, 3]);
    expect(responses.map(({ fragment }) => fragment)).toEqual([true, true, true, false]);
  });

  it('has the previous value for the watcher of one key', () => {
    expect(watched('z', '').take()).toEqual([`0@${LARGE} -z/${LARGE - 1}`]);
  });
});

describe('while a slow client reads a large revision', () => {
  function begun(): { member: Member; client: Client } {
    const member = filled();
    const client = new Client(member);
    client.watch('k', 'l', { prevKv: true, fragment: true });
    deleteAll(member);
    member.step();
    client.stall(2 * limits.watchBurstBytes);
    member.settle();
    expect(countsOf(client.responses.splice(0))).toEqual([0, 3]);
    return { member, client };
  }

  it('its other responses wait, and other clients do not', () => {
    const { member, client } = begun();
    const other = new Client(member);
    other.watch(...ALL);
    client.watch('k0');
    client.stream.receive(requests.progress());
    putAt(member, 'k0');
    member.settle();
    expect([client.take(), other.take().length]).toEqual([[], 2]);
    expect(client.stream.canSave).toBe(false);
    client.read();
    member.settle();
    const now = LARGE + 1;
    const rest = [`1@${LARGE} created`, `1@${now} k0=1`, `0@${now} k0=1`, `-1@${now}`];
    expect(client.take().slice(3)).toEqual(rest);
  });

  it('another instance of the member can send the other fragments', () => {
    const { member, client } = begun();
    const saved = client.save();
    client.stream.close();
    member.restart(true);
    client.resume(saved);
    client.read();
    putAt(member, 'k0');
    member.settle();
    expect(countsOf(client.responses)).toEqual([3, 3, 3, 0]);
  });

  it('it can cancel the watch', () => {
    const { member, client } = begun();
    client.stream.receive(requests.cancel(0n));
    client.watch('x');
    client.read();
    putAt(member, 'x');
    member.settle();
    expect(client.take()).toEqual([
      `0@${LARGE} canceled`,
      `1@${LARGE} created`,
      `1@${LARGE + 1} x=1`,
    ]);
  });

  it('a compaction does not cancel the watch as long as the rows are there', () => {
    const { member, client } = begun();
    for (const key of 'xy') putAt(member, key);
    compact(member);
    expect(member.hub.needsHistory(0, member.revision())).toBe(true);
    client.read();
    member.settle();
    putAt(member, 'k0');
    expect(countsOf(client.responses)).toEqual([3, 3, 3, 0]);
    expect(client.stream.size).toBe(1);
  });

  it('the removal of previous values cancels the watch', () => {
    const { member, client } = begun();
    compact(member);
    while (member.machine.compactSlice());
    client.read();
    member.settle();
    expect(client.take()).toEqual([`0@0 canceled compacted ${LARGE}`]);
  });
});

it('many revisions of one turn with large previous values are several responses', () => {
  const member = filled();
  const client = new Client(member);
  client.watch(...ALL);
  for (let i = 0; i < KEYS; i++) member.write({ case: 'deleteRange', value: deleteRange(`k${i}`) });
  member.apply();
  expect(countsOf(client.responses)).toEqual([0, 3, 3, 3, 3]);
});

it('a watch that resumes after a compaction is canceled only if it has missed an event', () => {
  const member = new Member();
  const client = new Client(member);
  client.watch('quiet');
  client.watch('busy');
  const saved = client.save();
  client.take();
  member.restart(true);
  for (let i = 0; i < 3; i++) putAt(member, 'busy');
  compact(member);
  member.hub.ready();
  client.resume(saved);
  member.settle();
  client.stream.receive(requests.progress());
  putAt(member, 'quiet');
  expect(client.take()).toEqual(['1@0 canceled compacted 4', '-1@4', '0@5 quiet=1']);
});
