import {
  askRecord,
  foundersAt,
  type ObjectsReport,
  type RecordedCluster,
  USUAL_FOUNDERS,
} from '../../../shared/api/clusters/deployment_record.ts';
import { FIRST_MEMBER, roleOf } from '../../../shared/api/clusters/objects.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  JURISDICTIONS,
  type Jurisdiction,
  objectsIn,
} from '../../../shared/api/placement/jurisdiction.ts';
import { defaults } from '../../../shared/config.ts';
import { wallClock } from '../../../shared/lib/timers.ts';
import { objectName } from '../cluster_members.ts';
import type { Deployment } from '../deployment.ts';
import type { GatewayEnv, Settings } from '../gateway_config.ts';
import { CORS_HEADERS } from '../http/cors.ts';
import { requireMetricsAccess } from './metrics_auth.ts';

/** Finds the clusters that other variables would select, for `doctor`. @throws EtcdError */
export async function reportObjects(
  request: Request,
  site: Deployment,
  env: GatewayEnv,
): Promise<Response> {
  const { settings } = site;
  const { cluster, jurisdiction, whole, members } = settings;
  if (roleOf(objectName(cluster, FIRST_MEMBER)).kind === 'named') {
    throw new EtcdError(Code.permissionDenied, 'edgetcd: only the default cluster lists objects');
  }
  await requireMetricsAccess(request, site);
  const places = [...new Set([jurisdiction, null, ...JURISDICTIONS])];
  const searches = await Promise.all(places.map((place) => search(settings, env, place)));
  const recorded = searches[0]?.recorded.find((each) => each.cluster === cluster);
  const objects: ObjectsReport = {
    cluster,
    jurisdiction,
    listed: whole ? members : null,
    founders: recorded?.founders[0] ?? null,
    found: searches.flatMap(({ found }) => found),
  };
  return Response.json({ objects }, { headers: CORS_HEADERS });
}

async function search(
  settings: Settings,
  { MEMBER }: GatewayEnv,
  jurisdiction: Jurisdiction | null,
) {
  const isOwn = jurisdiction === settings.jurisdiction;
  const objects = () => objectsIn(MEMBER, jurisdiction);
  // This may be the first request since the bucket was added.
  const ask = async () =>
    askRecord(
      objects(),
      isOwn ? { kind: 'sweep', isNewBucket: false } : { kind: 'read' },
      wallClock.setTimer,
    );
  // An account or a local runtime may lack a jurisdiction.
  const recorded: readonly RecordedCluster[] = (await ask().catch(() => null)) ?? [];
  const candidates = new Map<string, readonly [cluster: string, member: string]>();
  const add = (cluster: string, member = '') =>
    candidates.set(objectName(cluster, member), [cluster, member]);
  for (const { cluster, founders } of recorded) for (const [first] of founders) add(cluster, first);
  // A request decides where the platform creates an object, so unused jurisdictions get none.
  for (const cluster of isOwn || jurisdiction === null
    ? [settings.cluster, defaults.clusterName]
    : []) {
    for (const member of USUAL_FOUNDERS) add(cluster, member);
  }
  const found = new Map<string, ObjectsReport['found'][number]>();
  const probe = async ([name, [cluster, member]]: [string, readonly [string, string]]) => {
    const locationHint = settings.locations.get(member);
    const founders = await foundersAt(
      objects().getByName(name, locationHint ? { locationHint } : {}),
      member,
      wallClock.setTimer,
    );
    // The removed members of the cluster that is served lead to it.
    if (founders === null || (founders.length === 0 && isOwn && cluster === settings.cluster))
      return;
    const members = founders.length === 0 ? [member] : founders;
    found.set(`${cluster} ${members}`, { cluster, jurisdiction, members });
  };
  await Promise.allSettled([...candidates].map(probe));
  const others = recorded.filter(({ founders }) => founders.length === 0);
  const ofTenants = others.map(({ cluster }) => ({ cluster, jurisdiction, members: [] }));
  return { recorded, found: [...found.values(), ...ofTenants] };
}
