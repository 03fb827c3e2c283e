import {
  type BackupBucket,
  type BackupList,
  type BackupPage,
  backupOwner,
  listBackups,
  listPage,
  parseBackupName,
} from '../../../shared/api/backup/backup.ts';
import { bucketRetry } from '../../../shared/api/backup/bucket_retry.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { bucketIn, JURISDICTIONS } from '../../../shared/api/placement/jurisdiction.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { operatorRefusal } from '../calls/metrics_auth.ts';
import { ownBackupsAfterMs } from '../clusters/named_clusters.ts';
import { Parameters } from '../http/parameters.ts';
import { requestQuery } from '../http/path.ts';
import { textError } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';

type Bindings = Pick<GatewayEnv, 'BACKUPS' | 'MEMBER'>;

/**
 * Serves GET /backups: the backups of the cluster, with `?all` those of all clusters, with `?name=`
 * any one in the bucket, and with `?name=…&content` its bytes. With `all` or `name`,
 * `?jurisdiction=` chooses another bucket.
 */
export async function showBackups(
  request: Request,
  site: Deployment,
  env: Bindings,
): Promise<Response> {
  if (request.method !== 'GET') return textError(405, 'Method Not Allowed', { Allow: 'GET' });
  const refused = operatorRefusal(site, request.headers);
  if (refused !== null) return refused;
  const { BACKUPS: bucket } = env;
  if (!bucket) return textError(404, 'the deployment has no bucket with the binding BACKUPS');
  const query = new Parameters(requestQuery(request));
  const name = query.text('name');
  const retry = bucketRetry({ setTimer: (callback, ms) => setTimeout(callback, ms) });
  try {
    if (name !== null) return await retry(() => showOne(site, env, query, name));
    return await retry(() =>
      query.flag('all') ? showAll(site, env, query) : showOwn(bucket, site, env),
    );
  } catch (error) {
    if (error instanceof EtcdError) throw error;
    return textError(503, `the request to the bucket has failed: ${messageOf(error)}`);
  }
}

async function showOwn(bucket: BackupBucket, site: Deployment, { MEMBER }: Bindings) {
  const all = await listBackups(bucket, site.settings.cluster);
  const afterMs = await ownBackupsAfterMs(site);
  if (afterMs === null) return textError(503, 'no member of the cluster is available');
  const self = backupOwner(MEMBER, site.cluster.jurisdiction);
  const scheduled = all.filter(({ mark }) => mark === undefined);
  const replaced = all.filter(({ mark }) => mark === 'replaced');
  const ofOthers = scheduled.filter(({ owner = self }) => owner !== self);
  const ours = scheduled.filter(({ owner = self }) => owner === self);
  const ofDeleted = ours.filter(({ atMs }) => atMs <= afterMs);
  const list: BackupList = {
    backups: ours.slice(ofDeleted.length),
    ...(ofDeleted.length > 0 && { ofDeleted }),
    ...(ofOthers.length > 0 && { ofOthers }),
    ...(replaced.length > 0 && { replaced, self }),
  };
  return Response.json(list);
}

/** The bucket that the query names, or else that of the cluster. @throws EtcdError */
function chosenBucket({ settings }: Deployment, env: Bindings, query: Parameters) {
  const own = settings.jurisdiction;
  const jurisdictions = JURISDICTIONS.filter((each) => each !== own && bucketIn(env, each, own));
  const wanted = query.text('jurisdiction');
  const jurisdiction = wanted === null ? own : jurisdictions.find((each) => each === wanted);
  const bucket = jurisdiction !== undefined && bucketIn(env, jurisdiction, own);
  if (!bucket) throw query.refusal('jurisdiction', 'has no bucket of its own');
  return { bucket, jurisdiction, jurisdictions };
}

/** @throws EtcdError */
async function showAll(site: Deployment, env: Bindings, query: Parameters) {
  const { bucket, jurisdiction, jurisdictions } = chosenBucket(site, env, query);
  const [{ cluster }, cursor] = [site.settings, query.text('cursor')];
  const page: BackupPage = {
    ...(await listPage(bucket, { prefix: `${cluster}/`, ...(cursor && { cursor }) })),
    cluster,
    worker: backupOwner(env.MEMBER, null),
    owner: backupOwner(env.MEMBER, jurisdiction),
    jurisdictions,
  };
  return Response.json(page);
}

/** @throws EtcdError */
async function showOne(site: Deployment, env: Bindings, query: Parameters, name: string) {
  const { bucket } = chosenBucket(site, env, query);
  // The app may keep other objects in the bucket.
  const page = parseBackupName(name) && (await listPage(bucket, { prefix: name }));
  const backups =
    page?.backups.filter((each) => each.name === name && each.mark !== 'deleted') ?? [];
  if (!query.flag('content')) return Response.json({ backups } satisfies BackupList);
  const object = backups.length > 0 && (await bucket.get(name));
  if (!object) return textError(404, `the bucket has no backup ${name}`);
  return new Response(object.body, { headers: { 'Content-Type': 'application/octet-stream' } });
}
