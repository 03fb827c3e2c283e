import { type DescMessage, fromBinary, toBinary } from '@bufbuild/protobuf';
import type { Member } from '../../shared/api/gen/rpc_pb.ts';
import type { Headers } from './http2/hpack.ts';

const HOST_AND_PORT = /^([\w.-]{1,253}|\[[\da-f:.]{2,45}\]):\d{1,5}$/i;

/** The URL that a gRPC client has dialled. Null if its authority is not an address. */
export function callersUrl(headers: Headers): string | null {
  const authority = headers.get(':authority') ?? '';
  if (!HOST_AND_PORT.test(authority)) return null;
  return `${headers.get(':scheme') === 'https' ? 'https' : 'http'}://${authority}`;
}

/**
 * Replaces the client URLs in a response of the service Cluster. Clients such as Vault dial those
 * URLs, and must stay at the bridge: a Worker serves gRPC only behind Cloudflare's edge. A member
 * that has not started still has none.
 */
export function withClientUrl(
  output: DescMessage,
  bytes: Uint8Array,
  url: string | null,
): Uint8Array {
  const response = fromBinary(output, bytes);
  for (const member of (response as unknown as { members: Member[] }).members) {
    if (member.clientURLs.length > 0) member.clientURLs = url === null ? [] : [url];
  }
  return toBinary(output, response);
}
