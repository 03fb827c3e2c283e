import { describe, expect, it } from 'vitest';
import { Single } from '../../../../test/support/state/single.ts';
import type { MemberId } from '../../raft/message.ts';
import type { FrameReply } from '../../transport/frame.ts';
import { checkInitialHash } from './initial_corruption_check.ts';
import { decodeChecksumRequest, encodeChecksum } from './state_checksum.ts';

/** A peer's response: its hash, null if it has none, or 'away' if it does not respond. */
type Peer = number | null | 'away';

async function check(peers: Readonly<Record<MemberId, (own: number) => Peer>>) {
  const member = new Single();
  for (let i = 0; i < 10; i++) member.put(`k${i}`, 'value');
  member.machine.flush();
  const own = member.machine.hashKv(0).hash;
  const log: string[] = [];
  let polls = 0;
  const request = async (peer: MemberId, body: { kind: string; request?: Uint8Array }) => {
    const answer = peers[peer]?.(own) ?? null;
    if (answer === 'away') throw new Error('Network connection lost.');
    const request = decodeChecksumRequest(body.request ?? new Uint8Array());
    expect(request).toEqual({ index: 0, revision: 11 });
    // The first two requests find the hash still pending.
    const pending = polls++ % 3 < 2;
    const hash = pending ? null : answer;
    const response = encodeChecksum({ chain: null, hash, pending, behind: false });
    return { call: { response } } as FrameReply;
  };
  const mismatch = await checkInitialHash({
    memberId: 'a',
    store: member.store,
    links: { request, peerIds: Object.keys(peers) } as never,
    setTimer: (callback) => queueMicrotask(callback),
    nextSlice: (callback) => queueMicrotask(callback),
    log: (level, message) => log.push(`${level}: ${message}`),
  });
  return { mismatch, log: log.join('\n') };
}

const same = (own: number) => own;
const other = (own: number) => own + 1;

describe('a member with an initial corruption check', () => {
  it('starts if no peer has a different hash', async () => {
    for (const peers of [{ b: same, c: same }, { b: same, c: () => 'away' as const }, {}]) {
      expect(await check(peers)).toMatchObject({
        mismatch: null,
        log: expect.stringMatching(/no member has other/),
      });
    }
    expect((await check({ b: () => null, c: () => 'away' })).mismatch).toBeNull();
  });

  it('does not start if a majority of the cluster has a different hash', async () => {
    const { mismatch } = await check({ b: other, c: other });
    expect(mismatch).toMatch(/^checkInitialHashKV failed: .* at revision 11/);
  });

  it('starts with a warning if the corrupt member cannot be identified', async () => {
    for (const peers of [
      { b: other, c: () => 'away' as const },
      { b: other, c: same },
    ]) {
      const { mismatch, log } = await check(peers);
      expect(mismatch).toBeNull();
      expect(log).toMatch(/warn: members have different keys/);
    }
  });
});
