import {
  askRecord,
  type ObjectsReport,
  type RecordedCluster,
  USUAL_FOUNDERS,
} from '../../../shared/api/clusters/deployment_record.ts';
import { findSplit, MemberSearch } from '../../../shared/api/clusters/member_search.ts';
import { FIRST_MEMBER, roleOf } from '../../../shared/api/clusters/objects.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import {
  JURISDICTIONS,
  type Jurisdiction,
  objectsIn,
} from '../../../shared/api/placement/jurisdiction.ts';
import { defaults } from '../../../shared/config.ts';
import { wallClock } from '../../../shared/lib/timers.ts';
import { requireMetricsAccess } from '../calls/metrics_auth.ts';
import { CORS_HEADERS } from '../http/cors.ts';
import { objectName } from '../members/cluster_members.ts';
import type { Deployment } from '../members/deployment.ts';
import { type GatewayEnv, publicSecretsOf, type Settings } from '../options/gateway_config.ts';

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
    split: searches[0]?.split ?? null,
    publicSecrets: publicSecretsOf(env),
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
  const candidates = new Map(recorded.map(({ cluster, founders }) => [cluster, founders.flat()]));
  const add = (cluster: string, members: readonly string[]) =>
    candidates.set(cluster, [...(candidates.get(cluster) ?? []), ...members]);
  if (isOwn && settings.whole) add(settings.cluster, settings.members);
  // A request decides where the platform creates an object, so unused jurisdictions get none.
  if (isOwn || jurisdiction === null) {
    for (const cluster of [settings.cluster, defaults.clusterName]) add(cluster, USUAL_FOUNDERS);
  }
  const found: ObjectsReport['found'][number][] = [];
  let split: ObjectsReport['split'] = null;
  const probe = async ([cluster, names]: [string, readonly string[]]) => {
    const place = { objects: objects(), cluster, locations: settings.locations };
    const search = new MemberSearch(place, names, wallClock.setTimer);
    await search.ended.catch(() => {});
    // A member that has missed its removal has an old list, but is on record with the others.
    const isServed = isOwn && settings.whole && cluster === settings.cluster;
    const [served = []] =
      (isServed && recorded.find((it) => it.cluster === cluster)?.founders) || [];
    for (const members of search.clusters) {
      if (!members.some((it) => served.includes(it)))
        found.push({ cluster, jurisdiction, members });
    }
    if (isServed) split = findSplit(search.found);
  };
  await Promise.allSettled([...candidates].map(probe));
  const others = recorded.filter(({ founders }) => founders.length === 0);
  const ofTenants = others.map(({ cluster }) => ({ cluster, jurisdiction, members: [] }));
  return { recorded, split, found: [...found, ...ofTenants] };
}
