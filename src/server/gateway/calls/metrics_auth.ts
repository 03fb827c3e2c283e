import { isPassword } from '../../../shared/api/auth/password.ts';
import { provesSecret, secretProblem } from '../../../shared/api/auth/public_secrets.ts';
import { ANONYMOUS, type MemberRpc } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { tokenOf } from '../http/call_context.ts';
import { textError } from '../http/responses.ts';
import { admitted, type Deployment } from '../members/deployment.ts';
import { ANYWHERE, callWithFailover } from '../members/member_call.ts';

/**
 * Checks access to the metrics of a deployment that is not open: they need the secret of the
 * deployment, because a scraper cannot log in, or the credential of a user with the role root.
 * @throws EtcdError
 */
export async function requireMetricsAccess(request: Request, site: Deployment): Promise<void> {
  const { open, metricsToken } = site.settings;
  if (open) return;
  if (metricsToken !== null && hasSecret(request.headers, metricsToken)) return;
  if (await isRoot(request, site)) return;
  const problem = secretProblem('EDGETCD_METRICS_TOKEN', metricsToken);
  if (problem !== null) throw new EtcdError(Code.unauthenticated, `edgetcd: ${problem}`);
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
  if (!site.admission && !USER_TOKEN.test(token ?? '') && !isPassword(token)) return false;
  const caller = admitted({ ...ANONYMOUS, token }, site);
  const ask = async (member: MemberRpc) => {
    const reply = await member.inspect('/root', '', caller);
    return { ...reply, leader: null, retry: reply.status === 503 };
  };
  // The member that also serves the metrics, so that no other one has to start.
  const destination = { ...ANYWHERE, read: true, isScrape: true };
  const { status } = await callWithFailover(site.cluster, destination, ask);
  // A client logs in again only after this error.
  if (status === 401) throw EtcdError.of('invalidAuthToken');
  if (status === 403) throw EtcdError.of('permissionDenied');
  if (status === 503) throw EtcdError.of('noLeader');
  return status === 200;
}

/** Whether a request carries `Authorization: Bearer <secret>`; null if it has no such header. */
export function hasSecret(headers: Headers, secret: string): boolean | null {
  const [, given] = /^Bearer (.+)$/i.exec(headers.get('authorization') ?? '') ?? [];
  return given === undefined ? null : provesSecret(given, secret);
}

/** The error for a request without the secret of the peers, or null. */
export function rejectPeer({ headers }: Request, secret: string): Response | null {
  const isPeer = hasSecret(headers, secret);
  if (isPeer === null) return textError(401, 'the peer secret is required');
  if (isPeer) return null;
  return textError(
    403,
    secretProblem('PEER_SECRET', secret) ?? 'the peer secret is another one here',
  );
}

/**
 * Why the request is not the operator's, or null. A restore also has to work where the members
 * cannot authenticate users any more, so a secret of the deployment protects it.
 */
export function operatorRefusal(
  { settings }: Deployment,
  headers: Headers,
  what = 'backups and restores',
): Response | null {
  const { operatorToken } = settings;
  if (operatorToken === null) {
    const words = 'set the secret EDGETCD_OPERATOR_TOKEN, and send it as a bearer token';
    return textError(503, `${what} are closed: ${words}`);
  }
  if (hasSecret(headers, operatorToken)) return null;
  const problem = secretProblem('EDGETCD_OPERATOR_TOKEN', operatorToken);
  return textError(
    401,
    problem ?? 'the request needs the EDGETCD_OPERATOR_TOKEN as a bearer token',
  );
}
