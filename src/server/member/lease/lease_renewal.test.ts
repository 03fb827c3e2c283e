import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  RenewLeasesRequestSchema,
  RenewLeasesResponseSchema,
} from '../../../shared/api/gen/command_pb.ts';
import { limits } from '../../../shared/config.ts';
import type { FrameBody, FrameReply } from '../../transport/frame.ts';

const TIMES = { electionTimeoutMs: 1_000, heartbeatIntervalMs: 100 };

/** A member that leads, or that forwards renewals to the leader. */
class RenewingMember extends FakeMember {
  /** The leases of each request to the leader, which returns 60 seconds for each, or fails. */
  readonly asked: (readonly bigint[])[] = [];
  askFails = false;
  confirmations = 0;

  constructor() {
    super(TIMES);
    this.environment.respond = async (_to, body) => this.#respond(body);
    this.onConfirm(() => {});
  }

  /** Calls back before the first confirmation from now on, and counts all of them. */
  onConfirm(callback: () => void): void {
    let isFirst = true;
    this.fakeNode.beforeConfirmed = () => {
      this.confirmations++;
      if (isFirst) callback();
      isFirst = false;
    };
  }

  #respond(body: FrameBody): FrameReply {
    const request = body.kind === 'call' ? body.request : new Uint8Array(0);
    const { leaseIds } = fromBinary(RenewLeasesRequestSchema, request);
    this.asked.push(leaseIds);
    if (this.askFails) throw new Error('Network connection lost.');
    const response = create(RenewLeasesResponseSchema, { ttls: leaseIds.map(() => 60n) });
    const call = { response: toBinary(RenewLeasesResponseSchema, response) };
    const sender = { clusterId: 'c', memberId: '2', databaseId: 'd' };
    return { sender, status: 'ok', reason: '', messages: [], call };
  }
}

let member: RenewingMember;
/** The outcomes of the calls, in the order of their completion. */
let outcomes: (bigint | string)[];

beforeEach(() => {
  member = new RenewingMember();
  outcomes = [];
  for (const lease of [1n, 2n, 3n]) member.single.grant(lease, 5n);
});

function renew(id: bigint): void {
  member.leaseRenewer.renew(id).then(
    (ttl) => outcomes.push(ttl),
    (error) => outcomes.push(error.message),
  );
}

describe('renewals at the leader', () => {
  beforeEach(() => member.lessor.promote(1));

  it('are confirmed together by one round', async () => {
    for (const id of [1n, 2n, 9n]) renew(id);
    await member.pass(0);
    expect(outcomes).toEqual([5n, 5n, 0n]);
    expect(member.confirmations).toBe(1);
    expect(member.lessor.totals.renewals).toBe(2);
  });

  it('prevent the expiry of their lease', async () => {
    await member.pass(4_900);
    renew(1n);
    await member.pass(4_900);
    expect(member.lessor.remainingTtl(1n)).toBe(0n);
    expect(member.lessor.remainingTtl(2n)).toBeNull();
    expect(outcomes).toEqual([5n]);
  });

  it('are forwarded if the leader is deposed in the meantime', async () => {
    member.onConfirm(() => {
      member.lessor.demote();
      member.fakeNode.leader = '2';
    });
    renew(1n);
    await member.pass(1_000);
    // The request went to the new leader.
    expect(member.asked).toEqual([[1n]]);
    expect(outcomes).toEqual([60n]);
  });

  it('are confirmed again if the member leads in a later term', async () => {
    member.onConfirm(() => member.lessor.promote(3));
    renew(1n);
    await member.pass(1_000);
    expect(member.confirmations).toBe(2);
    expect(outcomes).toEqual([5n]);
  });

  it('of an expired lease return once it is revoked', async () => {
    member.fakeNode.writable = new Promise(() => {});
    await member.pass(5_000);
    renew(1n);
    renew(4n);
    await member.pass(100);
    expect(outcomes).toEqual([]);
    member.apply({
      case: 'leaseRevoke',
      value: { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID: 1n },
    });
    await member.pass(0);
    expect(outcomes).toEqual([0n, 0n]);
  });

  it('of an expired lease time out if it cannot be revoked', async () => {
    member.fakeNode.writable = new Promise(() => {});
    await member.pass(5_000);
    renew(1n);
    await member.pass(7_000);
    expect(outcomes).toEqual(['etcdserver: request timed out']);
  });

  it('fail without a quorum', async () => {
    member.fakeNode.leader = null;
    renew(1n);
    await member.pass(8_000);
    expect(outcomes).toEqual(['etcdserver: no leader']);
  });
});

describe('renewals at a follower', () => {
  beforeEach(() => {
    member.fakeNode.leader = '2';
  });

  it('share one frame', async () => {
    for (const id of [1n, 2n, 9n]) renew(id);
    await member.pass(0);
    renew(3n);
    await member.pass(0);
    expect(member.asked).toEqual([[1n, 2n, 9n], [3n]]);
    expect(outcomes).toEqual([60n, 60n, 60n, 60n]);
  });

  it('are split into frames of limited size', async () => {
    for (let i = 0; i <= limits.keepAlivesPerFrame; i++) renew(1n);
    await member.pass(0);
    expect(member.asked.map(({ length }) => length)).toEqual([limits.keepAlivesPerFrame, 1]);
  });

  it('are retried if the leader fails, also at its successor', async () => {
    member.askFails = true;
    renew(1n);
    await member.pass(500);
    expect(outcomes).toEqual([]);
    expect(member.asked.length).toBeGreaterThan(2);
    member.askFails = false;
    await member.pass(100);
    expect(outcomes).toEqual([60n]);
  });

  it('wait for a leader during a few elections', async () => {
    member.fakeNode.leader = null;
    renew(1n);
    await member.pass(2_800);
    expect(outcomes).toEqual([]);
    await member.pass(300);
    expect(outcomes).toEqual(['etcdserver: no leader']);
  });

  it('are retried until the request times out if the leader does not respond', async () => {
    member.askFails = true;
    renew(1n);
    await member.pass(6_800);
    expect(outcomes).toEqual([]);
    await member.pass(300);
    expect(outcomes).toEqual([EtcdError.of('timeoutDueToConnectionLost').message]);
  });

  it('are limited in number', async () => {
    for (let i = 0; i < limits.keepAlivesPendingMax; i++) void member.leaseRenewer.renew(1n);
    renew(1n);
    await member.pass(0);
    expect(outcomes).toEqual([ERRORS.tooManyKeepAlives[1]]);
    renew(1n);
    await member.pass(0);
    expect(outcomes.at(-1)).toBe(60n);
  });
});
