import type { MemberRpc } from '../api/call.ts';
import { Code, EtcdError } from '../api/error.ts';
import { utf8 } from '../lib/bytes.ts';
import { ANONYMOUS, admitted, tokenOf } from './call_context.ts';
import type { Deployment } from './deployment.ts';
import { ANYWHERE, callWithFailover } from './member_call.ts';

/**
 * Checks access to the metrics of a deployment that is not open: they need the secret of the
 * deployment, because a scraper cannot log in, or the token of a user with the role root.
 * @throws EtcdError
 */
export async function requireMetricsAccess(request: Request, site: Deployment): Promise<void> {
  const { open, metricsToken } = site.settings;
  if (open) return;
  const hasSecret =
    metricsToken !== null && bearerAccess(request.headers, metricsToken) === 'granted';
  if (hasSecret || (await isRoot(request, site))) return;
  if (metricsToken !== null) throw EtcdError.of('invalidAuthToken');
  throw new EtcdError(
    Code.unavailable,
    'edgetcd: metrics are closed: send the token of a user with the role root, or set the secret ' +
      'EDGETCD_METRICS_TOKEN, and send it as a bearer token',
  );
}

/** Simple tokens and JWTs. Any other text may be an old secret, whose scraper wakes no member. */
const USER_TOKEN = /^[\w-]+(\.[\w-]+){1,2}$/;

/**
 * Whether a member accepts the credential of the request as that of a user with the role root.
 * @throws EtcdError for another user, and if no member responds
 */
async function isRoot({ headers }: Request, site: Deployment): Promise<boolean> {
  const token = tokenOf(headers);
  if (!site.admission && (token === null || !USER_TOKEN.test(token))) return false;
  const caller = admitted({ ...ANONYMOUS, token }, site);
  const ask = async (member: MemberRpc) => {
    const { status } = await member.inspect('/root', '', caller);
    return { status, leader: null, retry: status === 503 };
  };
  // The member that also serves the metrics, so that no other one has to start.
  const destination = { ...ANYWHERE, read: true, isScrape: true };
  const { status } = await callWithFailover(site.cluster, destination, ask);
  if (status === 403) throw EtcdError.of('permissionDenied');
  if (status === 503) throw EtcdError.of('noLeader');
  return status === 200;
}

export type BearerAccess = 'granted' | 'unauthenticated' | 'denied';

/** Whether a request carries `Authorization: Bearer <secret>`. */
export function bearerAccess(headers: Headers, secret: string): BearerAccess {
  const [, given] = /^Bearer (.+)$/i.exec(headers.get('authorization') ?? '') ?? [];
  if (given === undefined) return 'unauthenticated';
  return equalSecrets(given, secret) ? 'granted' : 'denied';
}

/**
 * Compares two secrets in a time that does not depend on where they differ; it may reveal only the
 * length.
 */
export function equalSecrets(given: string, expected: string): boolean {
  const a = utf8(given);
  const b = utf8(expected);
  const sameLength = a.length === b.length;
  return equalInConstantTime(sameLength ? a : b, b) && sameLength;
}

function equalInConstantTime(a: Uint8Array, b: Uint8Array): boolean {
  // The Workers runtime has a primitive for this; elsewhere (Node) the loop compares every byte.
  if ('timingSafeEqual' in crypto.subtle) return crypto.subtle.timingSafeEqual(a, b);
  let difference = a.length ^ b.length;
  for (let i = 0; i < a.length; i++) difference |= (a[i] ?? 0) ^ (b[i] ?? 0);
  return difference === 0;
}
