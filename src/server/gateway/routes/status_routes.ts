import type { PlainReply } from '../../../shared/api/call.ts';
import { CLOCKS_HEADER } from '../../../shared/api/clocks.ts';
import { FIRST_MEMBER, roleOf } from '../../../shared/api/clusters/objects.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  PROBE_PATH,
  PROBES,
  type ProbeRequest,
  probeObject,
} from '../../../shared/api/limit_probes.ts';
import { MEMBER_STATE_HEADER } from '../../../shared/api/member_state.ts';
import { objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { isProbePath } from '../../../shared/metrics/health.ts';
import { requireMetricsAccess } from '../calls/metrics_auth.ts';
import { CORS_HEADERS } from '../http/cors.ts';
import type { Deployment } from '../members/deployment.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

/** A member's response, with the header that Go adds to errors and etcd to the probes. */
export function plainAnswer(path: string, reply: PlainReply): Response {
  const headers: Record<string, string> = { ...CORS_HEADERS, 'Content-Type': reply.contentType };
  if (reply.status >= 400 || isProbePath(path)) headers['X-Content-Type-Options'] = 'nosniff';
  if (reply.state) headers[MEMBER_STATE_HEADER] = reply.state;
  if (reply.clocks)
    headers[CLOCKS_HEADER] = JSON.stringify({ ...reply.clocks, gateway: Date.now() });
  return new Response(reply.body, { status: reply.status, headers });
}

/** The probes cost a thousand requests, so no tenant may run them. @throws EtcdError */
export async function probeLimits(
  request: Request,
  site: Deployment,
  { MEMBER }: GatewayEnv,
): Promise<Response> {
  const { cluster, jurisdiction } = site.settings;
  if (roleOf(`${cluster}/${FIRST_MEMBER}`).kind === 'named') {
    throw new EtcdError(Code.permissionDenied, 'edgetcd: only the default cluster tries limits');
  }
  await requireMetricsAccess(request, site);
  const limits: Record<string, unknown> = {};
  // One after the other, because the calls of an object belong to its newest request.
  for (const probe of PROBES) {
    const query = JSON.stringify({ probe, cluster, depth: 2 } satisfies ProbeRequest);
    const object = objectsIn(MEMBER, jurisdiction).getByName(probeObject(cluster, 0));
    const { body } = await object.inspect(PROBE_PATH, query);
    limits[probe] = JSON.parse(body);
  }
  return Response.json({ limits }, { headers: CORS_HEADERS });
}
