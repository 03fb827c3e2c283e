import { expect, it } from 'vitest';
import type { PeerStatus } from '../../raft/raft.ts';
import { activityOf } from './activity.ts';

const NEVER = Number.NEGATIVE_INFINITY;

type Server = Parameters<typeof activityOf>[0];

function activity({
  isQuiescent = false,
  quiesceAfterMs = 10_000,
  lastMs = {},
  peers = {},
  lastingCount = 0,
}: {
  isQuiescent?: boolean;
  quiesceAfterMs?: number;
  lastMs?: Partial<Server['requests']['lastMs']>;
  peers?: Record<string, Partial<PeerStatus>>;
  lastingCount?: number;
}) {
  const raft = { id: 'm1', role: 'leader', lastIndex: 7, progress: new Map(Object.entries(peers)) };
  const server = {
    node: { isQuiescent, status: { raft }, soft: raft },
    requests: { lastMs: { write: NEVER, read: NEVER, keepalive: NEVER, login: NEVER, ...lastMs } },
    environment: { nowMs: () => 100_000, config: { quiesceAfterMs } },
  } as unknown as Server;
  return activityOf(server, { lastingCount });
}

it('names requests within the idle time only', () => {
  expect(activity({ lastMs: { write: 89_999, read: 90_000, keepalive: 99_000 } })).toEqual({
    isAwake: true,
    reasons: { read: 1, keepalive: 1 },
  });
});

it('counts the members that a leader must bring up to date', () => {
  const peers = {
    m1: { match: 0, state: 'probe' },
    m2: { match: 6, state: 'replicate' },
    m3: { match: 3, state: 'probe' },
    m4: { match: 7, state: 'probe' },
  } as const;
  expect(activity({ peers }).reasons).toEqual({ member_behind: 1 });
});

it('is awake for a stream while the cluster sleeps, and always if it never sleeps', () => {
  const isQuiescent = true;
  const lastMs = { write: 99_999 };
  expect(activity({ isQuiescent, lastMs })).toEqual({ isAwake: false, reasons: {} });
  const streaming = activity({ isQuiescent, lastMs, lastingCount: 2 });
  expect(streaming).toEqual({ isAwake: true, reasons: { stream: 2 } });
  expect(activity({ quiesceAfterMs: 0 }).reasons).toEqual({ never_sleeps: 1 });
});
