import { admitAs, type Call, permittedUser } from '../../api/admission.ts';
import type { CallReply, Sponsor } from '../../api/call.ts';
import { EtcdError } from '../../api/error.ts';
import { type Jurisdiction, objectsIn } from '../../api/placement/jurisdiction.ts';
import type { MemberBindings } from '../config/bindings.ts';
import { jurisdictionOf } from './cluster_variables.ts';

/** The objects of a cluster of the same deployment. */
export interface OtherCluster {
  /** What the names of its objects begin with. */
  readonly path: string;
  readonly members: readonly string[];
  readonly jurisdiction: Jurisdiction | null;
}

/**
 * Calls one member after the other until one responds, so the call must be safe to repeat.
 * @throws EtcdError if none does
 */
export async function callOther(
  { MEMBER }: MemberBindings,
  { path, members, jurisdiction }: OtherCluster,
  ...call: Parameters<Call>
): Promise<CallReply> {
  for (const member of members) {
    const object = objectsIn(MEMBER, jurisdiction).getByName(`${path}/${member}`);
    const reply = await object.call(...call).catch(() => null);
    if (reply !== null && !reply.retry) return reply;
  }
  throw EtcdError.of('noLeader');
}

/** Asks the deployment's own cluster about a sponsor. @throws EtcdError if it cannot tell */
export async function isPermitted(
  bindings: MemberBindings,
  { deployment: path, cluster: name }: { readonly deployment: string; readonly cluster: string },
  { user, members }: Sponsor,
  token: string | null,
): Promise<boolean> {
  const own = { path, members, jurisdiction: jurisdictionOf(bindings) };
  const caller = token === null && user !== null ? { token, admission: admitAs(user) } : { token };
  const call: Call = (...args) => callOther(bindings, own, ...args);
  return (await permittedUser(call, caller, { name, isPrefix: false })) !== null;
}
