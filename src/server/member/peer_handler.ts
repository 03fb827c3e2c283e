import { messageOf } from '../../shared/lib/error.ts';
import type { Message } from '../raft/message.ts';
import { decodeFrame, type Frame, type FrameReply, type PeerIdentity } from '../transport/frame.ts';
import type { EtcdServer } from './etcd_server.ts';
import type { PeerSet } from './peers/peer_set.ts';
import { NO_ROOM } from './raft_node/snapshot_receiver.ts';

const UNKNOWN: PeerIdentity = { clusterId: '', memberId: '', databaseId: '' };
const NOT_STAGED = 'the chunk does not continue what is staged, or does not fit';

/** The member that receives the frames of its peers. */
export interface FrameReceiver {
  /** Null while the member does not know its own id. */
  readonly self: PeerIdentity | null;
  readonly peers: PeerSet | null;
  /** Null while the member does not take part in the cluster. */
  readonly server: EtcdServer | null;
  /** Why the member does not take part. Empty if it does. A removed member also has a server. */
  readonly reason: string;
  /** Resolves when all earlier writes are durable. */
  sync(): Promise<void>;
}

/** Decodes a frame of a peer, or returns the error message. */
export function tryDecodeFrame(bytes: Uint8Array): Frame | string {
  try {
    return decodeFrame(bytes);
  } catch (error) {
    return messageOf(error);
  }
}

/** Handles a frame of a peer and returns the reply. Never throws. */
export async function handlePeerFrame(
  frame: Frame | string,
  receiver: FrameReceiver,
): Promise<FrameReply> {
  const { self, peers, server } = receiver;
  const respond = responder(self ?? UNKNOWN);
  if (typeof frame === 'string') return respond('failed', frame);
  const { sender, body } = frame;
  // The supervisor has the secret of the peers, but is no member.
  if (body.kind === 'handOver') {
    await server?.leadershipTransfer.beforeStop();
    return respond('ok', '');
  }
  // A joining member does not know its own id yet, so its identity cannot be checked.
  if (body.kind === 'members') {
    // The member list of a removed member is out of date.
    if (server === null || receiver.reason !== '') return respond('starting', receiver.reason);
    const response = server.membership.memberList(server.header(0));
    return { ...respond('ok', ''), call: { response } };
  }
  const rejection = peers?.identities.check(sender) ?? null;
  // A removed leader leads until its successor is elected, so its messages must still count.
  const isLeader = server !== null && server.node.soft.leader === sender.memberId;
  if (rejection !== null && !(rejection.status === 'removed' && isLeader)) {
    // Only a voter reports the removal, after which the removed member stops: what a learner has
    // applied does not show that the voters can elect a leader without that member's vote.
    const isReported =
      rejection.status !== 'removed' || server === null || server.membership.isVoter;
    // The removed member stops for good on this response, so the removal must be durable here.
    // Otherwise this member could crash, forget that the removal is committed, and need that vote.
    if (rejection.status === 'removed') await receiver.sync();
    return respond(isReported ? rejection.status : 'failed', rejection.reason);
  }
  if (body.kind === 'hello') {
    if (peers === null) return respond('failed', 'starting');
    // A learner that has lost its leader cannot campaign, and would wait awake for the next write.
    server?.node.wake();
    // The peer relies on this member to remember its database id.
    await receiver.sync();
    return respond('ok', '');
  }
  if (server === null) return respond('starting', receiver.reason);
  if (body.kind === 'call') {
    return { ...respond('ok', ''), call: await server.answerCall({ sender, body }) };
  }
  if (body.kind === 'chunk') {
    const { transferId, sequence, chunk, stateBytes } = body;
    if (server.node.receiveChunk(transferId, sequence, chunk, stateBytes)) return respond('ok', '');
    return respond('refused', server.node.lacksRoom ? NO_ROOM : NOT_STAGED);
  }
  const isOwn = ({ from, to }: Message) => from === sender.memberId && to === self?.memberId;
  if (!body.messages.every(isOwn)) {
    server.membership.misaddressed();
    return respond('failed', 'messages of or for another member');
  }
  return new Promise((resolve) => {
    server.node.receive(body.messages, (messages) => resolve({ ...respond('ok', ''), messages }));
  });
}

function responder(
  sender: PeerIdentity,
): (status: FrameReply['status'], reason: string) => FrameReply {
  return (status, reason) => ({ sender, status, reason, messages: [], call: null });
}
