import { describe, expect, it } from 'vitest';
import { fakeJoinEnvironment } from '../../../../test/support/member/fake_join_environment.ts';
import { decodeFrame, encodeReply, type FrameReply } from '../../transport/frame.ts';
import { PeerTransport } from '../../transport/peer_transport.ts';
import { MemberDirectory } from '../peers/member_directory.ts';
import { registerWithPeers } from './register_with_peers.ts';

type Reply = FrameReply['status'] | 'silent';

/** A new member, and peers that reply to its hellos in this order. The last reply repeats. */
class NewMember {
  /** The peers that got a hello, in order. */
  readonly hellos: string[] = [];
  readonly waits: string[] = [];
  readonly #links: PeerTransport;

  constructor(peers: Readonly<Record<string, readonly Reply[]>>) {
    const links = Object.entries(peers).map(([id, replies]) => {
      const left = [...replies];
      const request = async (body: Uint8Array): Promise<Uint8Array> => {
        expect(decodeFrame(body).body).toEqual({ kind: 'hello' });
        this.hellos.push(id);
        const reply = (left.length > 1 ? left.shift() : left[0]) ?? 'silent';
        if (reply === 'silent') throw new Error('no response');
        return encodeReply(replyOf(id, reply));
      };
      return [id, { request }] as const;
    });
    const self = { clusterId: 'c', memberId: 'self', databaseId: 'd' };
    const events = { ...fakeJoinEnvironment().peerEvents, check: () => null };
    this.#links = new PeerTransport(self, new Map(links), events, () => 0);
  }

  /** @param arrived the member joins an existing cluster, so a majority of the peers suffices */
  async register(arrived = false): Promise<string | null> {
    const identity = { clusterId: 'c', memberId: 'self', members: [], arrived };
    const peers = { links: this.#links, directory: new MemberDirectory(identity, []) };
    const env = fakeJoinEnvironment({ reportWaiting: (reason) => void this.waits.push(reason) });
    const rejection = await registerWithPeers(peers, identity, env);
    return rejection?.reason ?? null;
  }
}

function replyOf(memberId: string, status: FrameReply['status']): FrameReply {
  const sender = { clusterId: 'c', memberId, databaseId: memberId };
  return { sender, status, reason: `${memberId} replies ${status}`, messages: [], call: null };
}

describe('the registration', () => {
  it('of a lone member ends at once', async () => {
    const member = new NewMember({});
    expect(await member.register()).toBeNull();
    expect(member.waits).toEqual([]);
  });

  it('ends when every peer has recorded the member', async () => {
    const member = new NewMember({ a: ['ok'], b: ['starting'] });
    expect(await member.register()).toBeNull();
    expect(member.hellos.sort()).toEqual(['a', 'b']);
    expect(member.waits).toEqual([]);
  });

  it('is repeated for the peers that did not respond', async () => {
    const member = new NewMember({ a: ['ok'], b: ['silent', 'failed', 'ok'], c: ['silent', 'ok'] });
    expect(await member.register()).toBeNull();
    expect(member.waits).toEqual(['waiting for b, c', 'waiting for b']);
    expect(member.hellos.join('')).toBe('abcbcb');
  });

  it('ends when a peer rejects the member, even if others do not respond', async () => {
    const member = new NewMember({ a: ['silent'], b: ['silent', 'refused'], c: ['ok'] });
    expect(await member.register()).toBe('b replies refused');
  });

  it('needs a majority of the peers when the cluster exists', async () => {
    const member = new NewMember({ a: ['ok'], b: ['silent'], c: ['silent', 'ok'] });
    expect(await member.register(true)).toBeNull();
    expect(member.waits).toEqual(['waiting for b, c']);
    expect(member.hellos.join('')).toBe('abcbc');
  });

  it('ends when a peer reports the removal of the member', async () => {
    const member = new NewMember({ a: ['ok'], b: ['removed'] });
    expect(await member.register()).toBe('b replies removed');
  });
});
