import type { Admission, CallContext, CallReply, Sponsor } from '../call.ts';
import type { ClusterDefinition } from '../clusters/definition.ts';
import { hasClass } from '../errors/classify.ts';
import { Code, EtcdError } from '../errors/error.ts';
import { decodeError, httpStatusOf } from '../errors/error_body.ts';
import { subjectOf } from './subject.ts';

/**
 * The rules for credentials of the deployment. The gateway applies them to admit a request, and a
 * member applies them again for as long as the request or its connection lasts.
 */

/** The deployment grants a role without a login. @param sub see subject.ts */
export function admitAs(role: string, sub?: unknown): Admission {
  const subject = subjectOf(sub);
  return { role, issuedMs: null, expiresMs: null, ...(subject && { subject }) };
}

/** The context in which the deployment itself works in a named cluster. */
export const AS_ROOT: CallContext = {
  token: null,
  timeoutMs: null,
  requireLeader: false,
  admission: admitAs('root'),
  isInternal: true,
};

/** Whether the credential has expired, or was for a deleted cluster of the same name. */
export function hasEnded(
  { issuedMs, expiresMs }: Admission,
  definition: ClusterDefinition | null,
  nowMs: number,
): boolean {
  if (expiresMs !== null && expiresMs <= nowMs) return true;
  const replacedMs = definition?.replacedMs ?? null;
  return issuedMs !== null && replacedMs !== null && issuedMs < replacedMs;
}

/** Calls a method of a cluster. */
export type Call = (path: string, body: string, context: CallContext) => Promise<CallReply>;

/**
 * Asks whether a user of the deployment's own cluster may write the key `clusters/<name>` there, or
 * all keys that begin with it.
 * @returns the user, whose name an earlier release does not report; `denied` if the user may
 * not; null if the token names no user, as one that has expired
 * @throws EtcdError if the cluster cannot tell
 */
export async function permittedUser(
  call: Call,
  caller: Pick<CallContext, 'token' | 'receipt' | 'admission'>,
  { name, isPrefix }: { readonly name: string; readonly isPrefix: boolean },
): Promise<Pick<Sponsor, 'user' | 'subject' | 'receipt'> | 'denied' | null> {
  // Members check the permissions for both branches. Without a comparison, this one is never taken.
  const body = JSON.stringify({
    failure: [{ request_delete_range: { key_utf8: `clusters/${name}`, prefix: isPrefix } }],
  });
  const ask = async (shown: typeof caller): Promise<CallReply> => {
    const context = { ...shown, timeoutMs: null, requireLeader: false, isInternal: true };
    const reply = await call('/v3/kv/txn', body, context);
    const isBusy = reply.status === httpStatusOf(Code.resourceExhausted) || reply.status >= 500;
    if (isBusy && !hasClass(decodeError(reply.body).message, 'closed')) throw undecided();
    return reply;
  };
  const [own, anonymous] = await Promise.all([ask(caller), ask({ token: null })]);
  // While authentication is disabled, every request succeeds, and no token proves anything.
  const needsUser = anonymous.status === httpStatusOf(Code.invalidArgument) && own.user !== '';
  if (own.status === httpStatusOf(Code.permissionDenied)) return 'denied';
  if (own.status !== 200 || !needsUser) return null;
  const { user = null, subject, receipt } = own;
  return { user, ...(subject && { subject }), ...(receipt && { receipt }) };
}

function undecided(): EtcdError {
  const reason = "the deployment's own cluster cannot check the user's permission now";
  return new EtcdError(Code.unavailable, `edgetcd: ${reason}: repeat the request`);
}

/** Tells the users of the deployment's own cluster apart, which all act as root in a named one. */
export function sponsorName({ user, subject = '' }: Sponsor): string {
  return JSON.stringify([user, subject]);
}
