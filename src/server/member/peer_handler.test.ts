import { describe, expect, it } from 'vitest';
import type { FrameBody, FrameReply, PeerIdentity } from '../transport/frame.ts';
import { type FrameReceiver, handlePeerFrame } from './peer_handler.ts';
import { REMOVED, type Rejection } from './peers/peer_identity.ts';

const self: PeerIdentity = { clusterId: 'c1', memberId: '1', databaseId: 'd1' };
const sender: PeerIdentity = { clusterId: 'c1', memberId: '2', databaseId: 'd2' };

/** A member whose writes become durable on request, and its reply to one frame. */
class Rig {
  answered: FrameReply | null = null;
  #confirm: () => void = () => {};

  constructor(body: FrameBody, refusal: Rejection | null, parts: Partial<FrameReceiver> = {}) {
    const identities = { check: () => refusal };
    const base = { self, peers: { identities }, server: null, reason: 'starting' };
    const sync = () => new Promise<void>((resolve) => Object.assign(this, { confirm: resolve }));
    const receiver = { ...base, sync, ...parts } as unknown as FrameReceiver;
    void handlePeerFrame({ sender, body }, receiver).then((reply) => {
      this.answered = reply;
    });
  }

  set confirm(confirm: () => void) {
    this.#confirm = confirm;
  }

  async durable(): Promise<FrameReply | null> {
    this.#confirm();
    await Promise.resolve();
    await Promise.resolve();
    return this.answered;
  }
}

describe('a peer', () => {
  it('gets the reply "removed" when the removal is durable', async () => {
    const rig = new Rig({ kind: 'hello' }, { status: 'removed', reason: REMOVED });
    await Promise.resolve();
    expect(rig.answered).toBeNull();
    expect((await rig.durable())?.status).toBe('removed');
  });

  it('gets the reply "ok" when its database id is durable', async () => {
    const rig = new Rig({ kind: 'hello' }, null);
    await Promise.resolve();
    expect(rig.answered).toBeNull();
    expect((await rig.durable())?.status).toBe('ok');
  });

  it('gets no member list from a removed member', async () => {
    const server = {
      header: () => undefined,
      membership: { memberList: () => new Uint8Array(1) },
    };
    const left = { server, reason: REMOVED } as unknown as Partial<FrameReceiver>;
    const reply = await new Rig({ kind: 'members' }, null, left).durable();
    expect(reply).toMatchObject({ status: 'starting', reason: REMOVED, call: null });
    const stays = { server, reason: '' } as unknown as Partial<FrameReceiver>;
    expect((await new Rig({ kind: 'members' }, null, stays).durable())?.status).toBe('ok');
  });
});
