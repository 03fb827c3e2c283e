import { encodeFrame } from '../../server/transport/frame.ts';
import { PEER_PATH } from '../../server/transport/peer_link.ts';
import type { Dial } from '../front/endpoints.ts';
import { requestMember } from './member_request.ts';

/** A transfer takes two round trips. A member that hangs must not delay its stop for longer. */
const timeoutMs = 2_000;

/**
 * Asks a member that is about to stop to hand over its leadership, and waits for that. It never
 * throws: after a failure the other members elect a leader, as after a crash.
 */
export async function handOver(
  url: string,
  variables: Readonly<Record<string, string>>,
  dial?: Dial,
): Promise<void> {
  const { PEER_SECRET: secret } = variables;
  // A member without the secret has no peers.
  if (!secret) return;
  const headers = { authorization: `Bearer ${secret}` };
  const sender = { clusterId: '', memberId: '', databaseId: '' };
  const body = encodeFrame({ sender, body: { kind: 'handOver' } });
  await requestMember(url + PEER_PATH, timeoutMs, { body, headers, dial }).catch(() => undefined);
}
