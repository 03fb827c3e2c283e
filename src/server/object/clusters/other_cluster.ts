import { admitAs, type Call, permittedUser } from '../../../shared/api/auth/admission.ts';
import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import { accessOf } from '../../../shared/api/clusters/access.ts';
import { callDirectory, type DirectoryRequest } from '../../../shared/api/clusters/directory.ts';
import { directoryObject, roleOf } from '../../../shared/api/clusters/objects.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { type Jurisdiction, objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { DeploymentAccess, MemberEnvironment } from '../../member/environment.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { jurisdictionOf } from './cluster_variables.ts';

/** How long a directory may take to restart. */
const RESTART_MS = 100;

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
  // A removed member names those that have replaced it.
  const known = new Set(members);
  for (const member of known) {
    const object = objectsIn(MEMBER, jurisdiction).getByName(`${path}/${member}`);
    const reply = await object.call(...call).catch(() => null);
    if (reply !== null && !reply.retry) return reply;
    for (const { name, isLearner } of reply?.members ?? []) if (!isLearner) known.add(name);
  }
  throw EtcdError.of('noLeader');
}

/** @throws Error if the directory does not respond */
export async function askDirectory(
  bindings: MemberBindings,
  deployment: string,
  request: DirectoryRequest,
  sleep: (ms: number) => Promise<void>,
): Promise<CallReply> {
  const name = directoryObject(deployment);
  const open = () => objectsIn(bindings.MEMBER, jurisdictionOf(bindings)).getByName(name);
  try {
    return await callDirectory(open, request, () => sleep(RESTART_MS));
  } catch (error) {
    throw new Error(`the directory of clusters: ${messageOf(error)}`);
  }
}

/** @param url the peer URL of a member of the deployment's own cluster */
export function mayHaveDirectory(bindings: MemberBindings, url: string): boolean {
  const { EDGETCD_CLUSTERS: access, EDGETCD_CLUSTERS_URL: host } = bindings;
  // An app that embeds the gateway has named clusters without the variable.
  return !host && (nameInUrl(url) !== '' || (access || 'off') !== 'off');
}

/**
 * The directory has a feature level of its own, and no client can reach it. It therefore follows
 * the downgrades of the deployment's own cluster.
 */
export function directoryDowngrades(
  bindings: MemberBindings,
  { cluster, name, self }: MemberConfig,
  sleep: (ms: number) => Promise<void>,
): Pick<MemberEnvironment, 'downgradeDirectory'> {
  if (!mayHaveDirectory(bindings, self.url) || roleOf(`${cluster}/${name}`).kind !== 'member')
    return {};
  const ask = (method: string, message: object) => {
    const request = { path: `/v3/maintenance/${method}`, body: JSON.stringify(message) };
    return askDirectory(bindings, cluster, request, sleep);
  };
  const isDowngrading = async () =>
    JSON.parse((await ask('status', {})).body).downgradeInfo?.enabled === true;
  const downgradeDirectory = async (version: string | null) => {
    const action = version ? 'ENABLE' : 'CANCEL';
    try {
      await ask('downgrade', { action, version: version ?? '' });
    } catch (error) {
      // The directory refuses what it has done before.
      if ((await isDowngrading().catch(() => null)) === (version !== null)) return;
      throw new EtcdError(Code.unavailable, `edgetcd: repeat ${action} for ${messageOf(error)}`);
    }
  };
  return { downgradeDirectory };
}

/** Checks credentials for a member or a replica of a named cluster. */
export function deploymentAccess(
  bindings: MemberBindings,
  { deployment: path, cluster: name }: { readonly deployment: string; readonly cluster: string },
): DeploymentAccess {
  const userOf = async (
    members: readonly string[],
    caller: Pick<CallContext, 'token' | 'receipt' | 'admission'>,
  ) => {
    const own = { path, members, jurisdiction: jurisdictionOf(bindings) };
    const call: Call = (...args) => callOther(bindings, own, ...args);
    const user = await permittedUser(call, caller, { name, isPrefix: false });
    return user === 'denied' ? null : user;
  };
  return {
    async isPermitted({ user, subject, receipt, members }, token) {
      const admission = token === null && user !== null ? admitAs(user, subject) : undefined;
      return (await userOf(members, { token, receipt, admission })) !== null;
    },
    of: (token, { isOpen, members }, checkedMs) =>
      accessOf(token, name, {
        operatorToken: bindings.EDGETCD_OPERATOR_TOKEN || null,
        key: bindings.EDGETCD_CLUSTER_KEY || null,
        isOpen,
        async sponsorOf(own) {
          const user = members.length > 0 ? await userOf(members, { token: own }) : null;
          return user && { ...user, token: own, members, checkedMs };
        },
      }),
  };
}
