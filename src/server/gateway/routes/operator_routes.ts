import type {
  RestoredMember,
  RestoreStatus,
  RestoreStep,
} from '../../../shared/api/backup/restore_step.ts';
import type { MemberRpc } from '../../../shared/api/call.ts';
import { nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { within } from '../../../shared/lib/timers.ts';
import { operatorRefusal } from '../calls/metrics_auth.ts';
import { NamedClusters } from '../clusters/named_clusters.ts';
import { type BodyBounds, readBuffer } from '../http/body.ts';
import { Parameters } from '../http/parameters.ts';
import { requestQuery } from '../http/path.ts';
import { textError } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

/**
 * Serves /restore, by which `edgetcd restore` replaces the data of the members. GET returns the
 * status of the member in X-Etcd-Endpoint, or of all that the deployment knows. POST sends a step
 * to that member.
 */
export async function restoreMember(
  request: Request,
  site: Deployment,
  bounds: BodyBounds,
): Promise<Response> {
  const refused = operatorRefusal(site, request.headers);
  if (refused !== null) return refused;
  const member = request.headers.get('x-etcd-endpoint');
  if (member === null ? request.method === 'POST' : !isHere(site, member)) return noMember();
  if (request.method === 'GET') {
    if (member === null) return Response.json(await allStatuses(site));
    const withData = new Parameters(requestQuery(request)).flag('data');
    return Response.json([await take(site, member, { kind: 'status', withData })]);
  }
  if (request.method !== 'POST' || member === null) {
    return textError(405, 'Method Not Allowed', { Allow: 'GET, POST' });
  }
  const step = await readStep(request, bounds);
  if (step === null) return textError(400, 'not a step of a restore');
  const problem = step.kind === 'install' ? await wipeReplicas(site) : null;
  if (problem === null) return Response.json(await take(site, member, step));
  return Response.json({ ...(await take(site, member, { kind: 'status' })), problem });
}

/**
 * All members have stopped by the first installation, so no replica can load the old data again.
 * One that sleeps would never learn of the new cluster, and its watchers would wait for ever.
 * @returns why the restore must not go on, or null
 */
function wipeReplicas({ cluster }: Deployment): Promise<string | null> {
  return cluster.replicas.wipe().then(() => null, messageOf);
}

/** Those of the known members, and of the members to which removed ones point. */
async function allStatuses(site: Deployment): Promise<RestoreStatus[]> {
  const all: RestoreStatus[] = [];
  // After a split, the gateway may have learned the members of only one history.
  const known = new Set([...site.cluster.names, ...site.settings.members]);
  while (all.length < known.size) {
    const names = [...known].slice(all.length);
    all.push(...(await Promise.all(names.map((name) => take(site, name, { kind: 'status' })))));
    const pointed = all.flatMap(({ isOut, members }) =>
      isOut && site.settings.whole ? members : [],
    );
    for (const { url } of pointed) if (nameInUrl(url) !== '') known.add(nameInUrl(url));
  }
  return all;
}

/**
 * Serves GET /snapshot: all that the member in X-Etcd-Endpoint has stored, without a quorum. With
 * `?omitted` it tells what no such file has.
 */
export async function saveMember(
  request: Request,
  site: Deployment,
  env: GatewayEnv,
): Promise<Response> {
  if (request.method !== 'GET') return textError(405, 'Method Not Allowed', { Allow: 'GET' });
  const refused = operatorRefusal(site, request.headers);
  if (refused !== null) return refused;
  if (new Parameters(requestQuery(request)).flag('omitted')) {
    return Response.json({ namedClusters: await new NamedClusters(site, env).exist() });
  }
  const name = request.headers.get('x-etcd-endpoint');
  if (name === null || !isHere(site, name)) return noMember();
  try {
    const member: MemberRpc = site.cluster.object(name);
    const reply = await member.snapshot();
    if ('problem' in reply) return textError(409, `${name}: ${reply.problem}`);
    return new Response(reply.body, { headers: { 'Content-Type': 'application/octet-stream' } });
  } catch (error) {
    return textError(503, `${name} is not available: ${messageOf(error)}`);
  }
}

/** An added member may be unknown here, because a stopped cluster does not list it. */
function isHere({ cluster, settings }: Deployment, name: string): boolean {
  return cluster.has(name) || (settings.whole && name !== '' && nameInUrl(`do://${name}`) === name);
}

function noMember(): Response {
  return textError(404, 'X-Etcd-Endpoint has to name a member of this deployment');
}

/** A member that cannot be reached has a status without members. */
async function take(site: Deployment, name: string, step: RestoreStep): Promise<RestoreStatus> {
  try {
    const member: MemberRpc = site.cluster.object(name);
    const status = member.restoreInPlace(step);
    if (step.kind !== 'status') return await status;
    const again = async (error: unknown) => {
      if (!(await site.reinstate?.(name))) throw error;
      return member.restoreInPlace(step);
    };
    const reply = await within(limits.restoreStatusMs, status.catch(again));
    if (reply === 'late') throw new Error('it does not respond');
    return reply;
  } catch (error) {
    return {
      name,
      members: [],
      membersIndex: -1,
      stoppedBy: [],
      restoredBy: null,
      revision: 0,
      receivedBytes: 0,
      isComplete: false,
      problem: `${name} is not available: ${messageOf(error)}`,
    };
  }
}

/** Null if the request has another form. */
async function readStep(request: Request, bounds: BodyBounds): Promise<RestoreStep | null> {
  const query = new Parameters(requestQuery(request));
  const kind = query.text('step');
  const id = query.text('id') ?? '';
  const number = (name: string): number => Number(query.integer(name) ?? 0n);
  if (!/^[0-9a-f]{32}$/.test(id)) return null;
  if (kind === 'cancel' || kind === 'save') return { kind, id };
  if (kind === 'copy') return { kind, id, backup: query.text('backup') ?? '' };
  if (kind === 'install') {
    const bumpRevision = Math.max(0, number('bump-revision'));
    const step = { kind, id, bumpRevision, seenRevision: number('seen-revision') } as const;
    const replaces = query.text('replaces');
    if (!replaces) return step;
    return /^[0-9a-f]{16}$/.test(replaces) ? { ...step, replaces } : null;
  }
  const body = await readBuffer(request, bounds);
  if (kind === 'write') {
    return { kind, id, at: number('at'), isLast: query.flag('last'), bytes: new Uint8Array(body) };
  }
  const members = kind === 'stop' ? readMembers(new TextDecoder().decode(body)) : null;
  return members === null ? null : { kind: 'stop', id, members };
}

function readMembers(text: string): readonly RestoredMember[] | null {
  try {
    const members = JSON.parse(text) as readonly Partial<RestoredMember>[];
    const isValid = members.every(({ name, url }) => typeof name === 'string' && name && url);
    return isValid && members.length > 0 ? (members as readonly RestoredMember[]) : null;
  } catch {
    return null;
  }
}
