import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ChecksumAt } from '../../state/meta.ts';
import { callPeer } from '../../transport/call_peer.ts';
import type { PeerTransport } from '../../transport/peer_transport.ts';

/** The path of the leader's call for a checksum: see corruption_checker.ts. */
export const CHECKSUM_PATH = 'edgetcd.Member/Fingerprint';

/** The index and revision to compare. */
export interface ChecksumRequest {
  /** The applied index for the outcome checksum; 0: not requested. */
  readonly index: number;
  /** The revision for the hash of the keys; 0: not requested. */
  readonly revision: number;
}

/** A member's checksums. Null if it lags, or no longer has them. */
export interface StateChecksum {
  /** The checksum over the outcomes of all commands up to the index. */
  readonly chain: ChecksumAt | null;
  /** The hash of all keys live at the revision. */
  readonly hash: number | null;
  /** The leader should repeat the request: the member is still hashing, or lags. */
  readonly pending: boolean;
  /** The member has not applied the requested index or revision yet. */
  readonly behind: boolean;
}

export function encodeChecksumRequest({ index, revision }: ChecksumRequest): Uint8Array {
  return new BinaryWriter().varint(index).varint(revision).finish();
}

/** @throws InvariantError when it is malformed */
export function decodeChecksumRequest(bytes: Uint8Array): ChecksumRequest {
  const reader = new BinaryReader(bytes);
  return { index: reader.varint(), revision: reader.varint() };
}

export function encodeChecksum(checksum: StateChecksum): Uint8Array {
  const { chain, hash, pending, behind } = checksum;
  const writer = new BinaryWriter().varint(pending ? 1 : 0).varint(behind ? 1 : 0);
  writer.varint(hash === null ? 0 : hash + 1);
  // 0 stands for none: definitions begin at 1.
  writer.varint(chain?.definition ?? 0);
  if (chain) writer.varint(chain.base).varint(chain.value);
  return writer.finish();
}

/** @throws InvariantError when it is malformed */
export function decodeChecksum(bytes: Uint8Array): StateChecksum {
  const reader = new BinaryReader(bytes);
  const pending = reader.varint() === 1;
  const behind = reader.varint() === 1;
  const hash = reader.varint();
  const definition = reader.varint();
  const chain =
    definition === 0 ? null : { definition, base: reader.varint(), value: reader.varint() };
  return { chain, hash: hash === 0 ? null : hash - 1, pending, behind };
}

/** Requests the checksums of a peer. @throws Error when it does not respond */
export async function requestChecksum(
  links: Pick<PeerTransport, 'request'>,
  peer: MemberId,
  request: ChecksumRequest,
): Promise<StateChecksum> {
  return decodeChecksum(await callPeer(links, peer, CHECKSUM_PATH, encodeChecksumRequest(request)));
}
