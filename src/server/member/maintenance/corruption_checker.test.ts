import { beforeEach, describe, expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { runDue, suspend } from '../../../../test/support/member/tasks.ts';
import { Single } from '../../../../test/support/state/single.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { encodeMeta, META_KEY, readMeta } from '../../state/meta.ts';
import type { FrameBody, FrameReply } from '../../transport/frame.ts';
import { ChecksumResponder, CorruptionChecker, findDivergent } from './corruption_checker.ts';
import { decodeChecksumRequest, encodeChecksum } from './state_checksum.ts';

describe('comparing the hashes of members', () => {
  const judge = (sums: Record<string, number | null>, size = Object.keys(sums).length) =>
    findDivergent(new Map(Object.entries(sums)), size);

  it('identifies members that differ from a majority', () => {
    expect(judge({ a: 1, b: 1, c: 1 })).toEqual([]);
    expect(judge({ a: 1, b: 1, c: 2 })).toEqual(['c']);
    expect(judge({ a: 2, b: 1, c: 1 })).toEqual(['a']);
    expect(judge({ a: 1, b: 1, c: 1, d: 2, e: 3 })).toEqual(['d', 'e']);
  });

  it('ignores members without a hash', () => {
    expect(judge({ a: 1, b: null, c: null })).toEqual([]);
    expect(judge({ a: 1, b: 1, c: null })).toEqual([]);
  });

  it('is undecided without a majority of the whole cluster', () => {
    expect(judge({ a: 1, b: 2 })).toBe('no majority');
    expect(judge({ a: 1, b: 2, c: null })).toBe('no majority');
    expect(judge({ a: 1, b: 1, c: 2, d: null, e: null })).toBe('no majority');
  });
});

/** A definition of the checksum that this release does not know. */
const OLDER = 1_000;
/** More than a comparison takes whose peers respond. */
const COMPARISON_MS = 1_000;

/** A leader and two followers that apply the same commands. */
class Cluster {
  readonly members = new Map<MemberId, Single>(['a', 'b', 'c'].map((id) => [id, new Single()]));
  readonly unreachable = new Set<MemberId>();
  /** Members of a release that computes outcome checksums differently. */
  readonly older = new Set<MemberId>();
  readonly environment: FakeEnvironment;
  readonly node: FakeNode;
  readonly checker: CorruptionChecker;
  readonly #responders = new Map<MemberId, ChecksumResponder>();

  constructor(corruptCheckMs = 3_600_000) {
    for (const [id, member] of this.members) {
      const environment = new FakeEnvironment();
      environment.setTimer = (callback) => {
        queueMicrotask(callback);
        return () => {};
      };
      const { node } = new FakeNode(environment, member);
      this.#responders.set(id, new ChecksumResponder(environment, node));
    }
    this.environment = new FakeEnvironment({ corruptCheckMs }, { memberId: 'a' });
    this.environment.respond = async (peer, body) => this.#respond(peer, body);
    this.node = new FakeNode(this.environment, this.of('a'));
    this.node.peers.push('b', 'c');
    this.node.commit = (request) => this.#commit(request);
    this.checker = new CorruptionChecker(this.environment, this.node.node);
  }

  /** The members with the alarm CORRUPT; null if it is unknown which one. */
  get raised(): (MemberId | null)[] {
    return this.node.proposed.flatMap(({ request }) => {
      if (request.case !== 'alarm') return [];
      const { memberID } = request.value;
      return [memberID === 0n ? null : memberID.toString(16)];
    });
  }

  get baseResets(): number {
    return this.node.proposed.filter(({ request }) => request.case === 'clusterVersionSet').length;
  }

  /** Runs a comparison, and the timers for which it waits. */
  async compare(withKeys: boolean): Promise<void> {
    let isOver = false;
    const comparing = this.checker.compare(withKeys).finally(() => {
      isOver = true;
    });
    await settled();
    while (!isOver) await this.environment.fireNext();
    await comparing;
  }

  of(id: MemberId): Single {
    return must(this.members.get(id), 'a member');
  }

  put(key: string, value: string, ids = [...this.members.keys()]): void {
    for (const id of ids) this.of(id).put(key, value);
  }

  /** Changes a stored row of one member, as a damaged disk would. */
  damage(id: MemberId, key: string): void {
    const member = this.of(id);
    member.machine.flush();
    const row = must(member.store.get('kv', utf8(key)), 'a row').slice();
    // The last byte of the value, which precedes the position of the previous version.
    row[row.length - 2] = (row[row.length - 2] ?? 0) ^ 1;
    member.store.put('kv', [{ key: utf8(key), value: row }]);
    member.restart();
  }

  /** Upgrades the member from an older release to this one. */
  upgrade(id: MemberId): void {
    this.older.delete(id);
    const { machine, store } = this.of(id);
    machine.flush();
    const meta = readMeta(store);
    const chain = { ...meta.chain, definition: OLDER, value: 12_345 };
    store.put('meta', [{ key: META_KEY, value: encodeMeta({ ...meta, chain }) }]);
    this.of(id).restart();
  }

  /** Lets the next interval of the checker pass. */
  async tick(): Promise<void> {
    this.environment.timeMs += limits.outcomeCheckMs;
    runDue(this.checker, this.environment);
    await this.environment.pass(COMPARISON_MS);
  }

  #commit(request: Command['request']): ApplyResult {
    const results = [...this.members.values()].map((member) => member.apply(request));
    return must(results[0], 'a result');
  }

  #respond(peer: MemberId, body: FrameBody): FrameReply {
    if (this.unreachable.has(peer)) throw new Error('Network connection lost.');
    const request = decodeChecksumRequest(body.kind === 'call' ? body.request : new Uint8Array(0));
    const checksum = must(this.#responders.get(peer), 'a responder').checksum(request);
    const isOlder = checksum.chain !== null && this.older.has(peer);
    const chain = isOlder ? { base: 0, definition: OLDER, value: 12_345 } : checksum.chain;
    const call = { response: encodeChecksum({ ...checksum, chain }) };
    const sender = { clusterId: 'c', memberId: peer, databaseId: 'd' };
    return { sender, status: 'ok', reason: '', messages: [], call };
  }
}

describe('a corruption check', () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
    for (let i = 0; i < 20; i++) cluster.put(`k${i}`, 'value');
  });

  it('finds no difference between healthy members, even if some lag behind', async () => {
    cluster.of('b').machine.flush();
    await cluster.compare(true);
    cluster.put('later', '1', ['b']);
    await cluster.compare(true);
    expect(cluster.raised).toEqual([]);
  });

  it.each(['a', 'b', 'c'])('finds a damaged row at %s', async (id) => {
    cluster.damage(id, 'k7');
    await cluster.compare(false);
    expect(cluster.raised).toEqual([]);
    await cluster.compare(true);
    expect(cluster.raised).toEqual([id]);
    expect(cluster.environment.logged.join()).toContain(
      'error: members differ in their keys at revision 21',
    );
  });

  it('detects commands with different outcomes without reading keys', async () => {
    cluster.put('x', 'one', ['a', 'b']);
    cluster.put('x', 'two', ['c']);
    await cluster.compare(false);
    expect(cluster.raised).toEqual(['c']);
  });

  it('detects a difference without the corrupt member if one member is unreachable', async () => {
    cluster.unreachable.add('b');
    cluster.damage('c', 'k7');
    await cluster.compare(true);
    expect(cluster.raised).toEqual([null]);
  });

  it('skips members that lag behind or have compacted the revision', async () => {
    cluster.put('x', '1', ['a', 'b']);
    await cluster.compare(false);
    expect(cluster.environment.timeMs).toBeGreaterThanOrEqual(limits.comparisonLagMs);
    cluster.put('x', '1', ['c']);
    cluster.put('y', '1', ['c']);
    cluster.of('c').compact(cluster.of('c').machine.revision);
    await cluster.compare(true);
    expect(cluster.raised).toEqual([]);
  });

  it('computes new hashes if the same revision is checked again', async () => {
    await cluster.compare(true);
    cluster.damage('b', 'k7');
    await cluster.compare(true);
    expect(cluster.raised).toEqual(['b']);
  });
});

describe('a rolling upgrade', () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
    for (const id of cluster.members.keys()) cluster.older.add(id);
    cluster.put('x', '1');
  });

  it('raises no alarm in any order', async () => {
    for (const id of ['a', 'b', 'c']) {
      cluster.upgrade(id);
      cluster.put('y', id);
      await cluster.compare(true);
    }
    expect(cluster.raised).toEqual([]);
  });

  it('re-enables the comparison of outcomes when it is complete', async () => {
    for (const id of ['a', 'b', 'c']) {
      expect(cluster.baseResets).toBe(0);
      cluster.upgrade(id);
      cluster.put('y', id);
      await cluster.compare(false);
    }
    expect(cluster.baseResets).toBe(1);
    cluster.put('z', '1');
    await cluster.compare(false);
    expect(cluster.baseResets).toBe(1);
    expect(cluster.raised).toEqual([]);
    cluster.put('z', 'one', ['a', 'b']);
    cluster.put('z', 'two', ['c']);
    await cluster.compare(false);
    expect(cluster.raised).toEqual(['c']);
  });
});

describe('the corruption checker', () => {
  it('compares outcomes every minute after changes, and keys at the configured interval', async () => {
    const cluster = new Cluster(3 * limits.outcomeCheckMs);
    cluster.put('k', 'value');
    await cluster.tick();
    cluster.damage('c', 'k');
    await cluster.tick();
    expect(cluster.raised).toEqual([]);
    await cluster.tick();
    expect(cluster.raised).toEqual(['c']);
  });

  it('does nothing on a follower or if it is disabled', async () => {
    const cluster = new Cluster(limits.outcomeCheckMs);
    cluster.put('k', 'value');
    cluster.damage('c', 'k');
    cluster.node.leader = 'b';
    await cluster.tick();
    expect([cluster.raised, suspend(cluster.checker)]).toEqual([[], null]);
    const off = new Cluster(0);
    off.put('k', 'value');
    off.damage('c', 'k');
    await off.tick();
    expect([off.raised, suspend(off.checker)]).toEqual([[], null]);
  });

  it('compares the last outcomes when the cluster falls asleep', async () => {
    const cluster = new Cluster();
    cluster.put('x', 'one', ['a', 'b']);
    cluster.put('x', 'two', ['c']);
    suspend(cluster.checker);
    await cluster.environment.pass(COMPARISON_MS);
    expect(cluster.raised).toEqual(['c']);
  });

  it('wakes the cluster for keys that have changed since their comparison, at any instance', async () => {
    const everyMs = 3_600_000;
    const cluster = new Cluster(everyMs);
    cluster.put('k', 'value');
    expect(suspend(cluster.checker)).toBe(everyMs);
    cluster.environment.timeMs = everyMs;
    const next = new CorruptionChecker(cluster.environment, cluster.node.node);
    cluster.damage('c', 'k');
    runDue(next, cluster.environment);
    await cluster.environment.pass(COMPARISON_MS);
    expect(cluster.raised).toEqual(['c']);
    expect(suspend(next)).toBeNull();
  });
});
