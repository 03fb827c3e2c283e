import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { settled } from '../../../../../test/support/member/fake_environment.ts';
import { FakeMember } from '../../../../../test/support/member/fake_member.ts';
import type { CallContext } from '../../../../shared/api/call.ts';
import type { EtcdError } from '../../../../shared/api/errors/error.ts';
import {
  CampaignRequestSchema,
  type CampaignResponse,
  type LeaderKey,
  LeaderKeySchema,
  LeaderRequestSchema,
  type LeaderResponse,
  ProclaimRequestSchema,
  ResignRequestSchema,
} from '../../../../shared/api/gen/election_pb.ts';
import { limits } from '../../../../shared/config.ts';
import { must } from '../../../../shared/lib/assert.ts';
import { textOf, utf8 } from '../../../../shared/lib/bytes.ts';
import type { ResponseSink, Route } from '../../requests/service.ts';
import { observeElection } from './election_observe.ts';
import { electionService } from './election_service.ts';
import { LockQueue } from './lock_queue.ts';

const CONTEXT: CallContext = { token: null, timeoutMs: null, requireLeader: false };
const NAME = utf8('E');
const NOT_LEADER = { code: 2, message: 'election: not leader' };

interface Campaign {
  leader: LeaderKey | null;
  revision: bigint | null;
  error: EtcdError | null;
}

describe('an election', () => {
  let member: FakeMember;
  let routes: readonly Route[];

  beforeEach(() => {
    member = new FakeMember();
    routes = electionService(member, new LockQueue(member));
    for (const lease of [1n, 2n]) member.single.grant(lease);
  });

  function begin(method: string, request: unknown, signal?: AbortSignal): Promise<unknown> {
    const route = routes.find(({ method: { name } }) => name === method);
    return must(route, 'no such method').serve(request as never, CONTEXT, signal);
  }

  async function serve(method: string, request: unknown): Promise<unknown> {
    const response = await begin(method, request);
    await settled();
    return response;
  }

  async function campaign(lease: bigint, value: string, signal?: AbortSignal): Promise<Campaign> {
    const call: Campaign = { leader: null, revision: null, error: null };
    const request = create(CampaignRequestSchema, { name: NAME, lease, value: utf8(value) });
    begin('Campaign', request, signal).then(
      (response) => {
        const { leader, header } = response as CampaignResponse;
        call.leader = must(leader, 'no leader');
        call.revision = must(header, 'no header').revision;
      },
      (error) => {
        call.error = error;
      },
    );
    await settled();
    return call;
  }

  const proclaim = (leader: LeaderKey | null, value: string) =>
    serve(
      'Proclaim',
      create(ProclaimRequestSchema, { ...(leader && { leader }), value: utf8(value) }),
    );
  const resign = (leader: LeaderKey | null) =>
    serve('Resign', create(ResignRequestSchema, leader ? { leader } : {}));
  const leader = async () => {
    const response = await serve('Leader', create(LeaderRequestSchema, { name: NAME }));
    return textOf(must((response as LeaderResponse).kv, 'no leader').value);
  };

  it('is won by the oldest candidate, and then by the next one', async () => {
    await expect(leader()).rejects.toMatchObject({ code: 2, message: 'election: no leader' });
    const first = await campaign(1n, 'one');
    const second = await campaign(2n, 'two');
    expect(first.leader).toMatchObject({ name: NAME, key: utf8('E/1'), rev: 2n, lease: 1n });
    expect(second.leader).toBeNull();
    expect(await leader()).toBe('one');
    await resign(first.leader);
    expect(second.leader).toMatchObject({ key: utf8('E/2'), rev: 3n, lease: 2n });
    // The revision of the write that joined the election, not of the victory.
    expect(second.revision).toBe(3n);
    expect(await leader()).toBe('two');
  });

  it('allows only the leader to proclaim', async () => {
    const first = await campaign(1n, 'one');
    await proclaim(first.leader, 'more');
    expect(await leader()).toBe('more');
    const wrong = create(LeaderKeySchema, { ...must(first.leader, 'no leader'), rev: 9n });
    await expect(proclaim(wrong, 'x')).rejects.toMatchObject(NOT_LEADER);
    await resign(wrong);
    expect(await leader()).toBe('more');
    await resign(first.leader);
    await expect(proclaim(first.leader, 'x')).rejects.toMatchObject(NOT_LEADER);
    expect(member.keys()).toEqual([]);
  });

  it('updates the value of a candidate that campaigns again', async () => {
    await campaign(1n, 'one');
    const again = await campaign(1n, 'uno');
    expect(again.leader?.rev).toBe(2n);
    expect(await leader()).toBe('uno');
  });

  it('requires the leader key', async () => {
    const missing = { code: 2, message: '"leader" field must be provided' };
    await expect(proclaim(null, 'x')).rejects.toMatchObject(missing);
    await expect(resign(null)).rejects.toMatchObject(missing);
  });

  it('is not won by a candidate with an expired lease', async () => {
    await campaign(1n, 'one');
    const second = await campaign(2n, 'two');
    for (const ID of [2n, 1n]) {
      const value = { $typeName: 'etcdserverpb.LeaseRevokeRequest', ID } as const;
      member.apply({ case: 'leaseRevoke', value });
    }
    await settled();
    expect(second.leader).toBeNull();
    expect(second.error).toMatchObject(NOT_LEADER);
  });

  it('removes a candidate that disconnects', async () => {
    await campaign(1n, 'one');
    const hungUp = new AbortController();
    const second = await campaign(2n, 'two', hungUp.signal);
    hungUp.abort();
    await settled();
    expect(second.error).toMatchObject({ code: 1 });
    expect(member.keys()).toEqual(['E/1=']);
  });

  describe('when observed', () => {
    const seen: string[] = [];
    let buffered = 0;
    let drained: (() => void) | null = null;
    let ended: EtcdError | undefined;
    const sink = {
      send: ({ kv, header }: LeaderResponse) => {
        seen.push(`${textOf(must(kv, 'no kv').value)} ${header?.revision}`);
      },
      end: (error?: EtcdError) => {
        ended = error;
      },
      get bufferedBytes() {
        return buffered;
      },
      drained: (callback: () => void) => {
        drained = callback;
      },
      changed: () => {},
    };

    async function observe() {
      seen.length = 0;
      buffered = 0;
      drained = null;
      const session = observeElection(member).open(sink as ResponseSink<never>, CONTEXT);
      session.receive(create(LeaderRequestSchema, { name: NAME }) as never);
      session.halfClosed();
      await settled();
      return session;
    }

    it('reports the leader and every later change', async () => {
      const session = await observe();
      expect(seen).toEqual([]);
      const first = await campaign(1n, 'one');
      const second = await campaign(2n, 'two');
      await proclaim(first.leader, 'more');
      await resign(first.leader);
      expect(seen).toEqual(['one 2', 'more 4', 'two 5']);
      await resign(second.leader);
      await campaign(1n, 'again');
      expect(seen.slice(3)).toEqual(['again 7']);
      session.closed();
      expect(member.watches.stats.watchers).toBe(0);
      expect(ended).toBeUndefined();
    });

    it('starts with the current leader', async () => {
      await campaign(1n, 'one');
      const session = await observe();
      expect(seen).toEqual(['one 2']);
      session.closed();
    });

    it('sends only the latest leader to a slow client when it reads again', async () => {
      const first = await campaign(1n, 'one');
      const session = await observe();
      buffered = limits.streamHighWaterBytes + 1;
      for (let i = 0; i < 100; i++) await proclaim(first.leader, `value ${i}`);
      expect(seen).toEqual(['one 2']);
      buffered = 0;
      must(drained as (() => void) | null, 'it waits for the reader')();
      expect(seen).toEqual(['one 2', 'value 99 102']);
      session.closed();
    });
  });
});
