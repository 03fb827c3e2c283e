import type { PlainReply } from '../../../shared/api/call.ts';
import { FIRST_MEMBER, roleOf } from '../../../shared/api/clusters/objects.ts';
import {
  PROBE_PATH,
  type ProbeRequest,
  type ProbeResult,
  probeObject,
  STORAGE_PARAMETER,
  type StorageHealth,
} from '../../../shared/api/limit_probes.ts';
import { objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { within } from '../../../shared/lib/timers.ts';
import type { Deployment } from '../members/deployment.ts';
import { remedyForRows } from '../members/platform_errors.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

const WAY = 'if the account has reached a limit, see "Plans" in docs/reference/limits.md';

/**
 * Fails /health if the platform lets no database grow, as in a Free account beyond its 5 GB. The
 * platform ends a member that writes then, and the next instance knows nothing of that and serves
 * reads. So an object that is no member tries a row, which is billed: only after a failed call,
 * for an unhealthy member, or on request.
 */
export async function withStorageCheck(
  reply: PlainReply,
  query: string,
  site: Deployment,
  env: GatewayEnv,
): Promise<PlainReply> {
  // The supervisor watches the disk of a self-hosted member.
  if (env.EDGETCD_SELF_HOSTED === 'true') return reply;
  const parameters = new URLSearchParams(query);
  const isAsked = parameters.get(STORAGE_PARAMETER) === 'true';
  // A serializable check asks only whether the member can read.
  if (!isAsked && parameters.get('serializable') === 'true') return reply;
  const { errors } = site.cluster;
  if (!errors.isStorageInDoubt(isAsked || reply.status === 503)) return reply;
  // One error may be a reset of that object.
  const refusal = (await tryRow(site, env)) && (await tryRow(site, env));
  errors.storageChecked(refusal === null);
  if (refusal === null) return reply;
  const way = remedyForRows(refusal) ?? WAY;
  const reason = `the platform refuses to store a new row (${refusal}); ${way}`;
  const body = { health: 'false', reason, storage: 'refused' } satisfies StorageHealth;
  return { ...reply, status: 503, body: `${JSON.stringify(body)}\n` };
}

/** @returns the platform's words; null if the row is durable, or the object is only slow */
async function tryRow({ settings }: Deployment, { MEMBER }: GatewayEnv): Promise<string | null> {
  const role = roleOf(`${settings.cluster}/${FIRST_MEMBER}`);
  const cluster = role.kind === 'named' ? role.deployment : settings.cluster;
  const bytes = limits.storageCheckBytes;
  const request: ProbeRequest = { probe: 'rowBytes', bytes, cluster, depth: 2 };
  try {
    const object = objectsIn(MEMBER, settings.jurisdiction).getByName(probeObject(cluster, 0));
    const reply = await within(
      limits.storageCheckMs,
      object.inspect(PROBE_PATH, JSON.stringify(request)),
    );
    if (reply === 'late' || reply.status !== 200) return null;
    return (JSON.parse(reply.body) as ProbeResult).refusal ?? null;
  } catch (error) {
    return messageOf(error).slice(0, limits.platformErrorCharsMax);
  }
}
