import type { PlainReply } from '../api/call.ts';
import { CLOCKS_HEADER } from '../api/clocks.ts';
import { MEMBER_STATE_HEADER } from '../api/member_state.ts';
import { HEALTH_PATHS, isProbePath } from '../metrics/health.ts';
import { CORS_HEADERS } from './cors.ts';

/** The endpoints that are not methods; a member serves them. */
export const PLAIN_PATHS: ReadonlySet<string> = new Set(['/version', '/metrics', ...HEALTH_PATHS]);

/** A member's response, with the header that Go adds to errors and etcd to the probes. */
export function plainAnswer(path: string, reply: PlainReply): Response {
  const headers: Record<string, string> = { ...CORS_HEADERS, 'Content-Type': reply.contentType };
  if (reply.status >= 400 || isProbePath(path)) headers['X-Content-Type-Options'] = 'nosniff';
  if (reply.state) headers[MEMBER_STATE_HEADER] = reply.state;
  if (reply.clocks)
    headers[CLOCKS_HEADER] = JSON.stringify({ ...reply.clocks, gateway: Date.now() });
  return new Response(reply.body, { status: reply.status, headers });
}
