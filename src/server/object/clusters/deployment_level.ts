import { directoryObject, roleOf } from '../../../shared/api/clusters/objects.ts';
import type { ClusterReply, MemberIds } from '../../../shared/api/clusters/request.ts';
import { objectsIn, readPlacement } from '../../../shared/api/placement/jurisdiction.ts';
import { namesInUrls } from '../../../shared/api/placement/peer_url.ts';
import { FEATURE_LEVEL, levelBefore } from '../../../shared/config/features.ts';
import { BinaryReader } from '../../../shared/lib/binary.ts';
import { EnvReader } from '../../../shared/lib/env_reader.ts';
import { parsePairs } from '../../../shared/lib/pairs.ts';
import { type ClusterIdentity, loadIdentity } from '../../member/identity.ts';
import { FIRST_LEVEL_ROW } from '../../member/maintenance/feature_delay.ts';
import { recordedSuccessors } from '../../member/membership/forwarding.ts';
import { readmittedIdentity, recordedReason } from '../../member/membership/readmission.ts';
import { recordedDatabases } from '../../member/peers/peer_identity.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { memberConfig } from '../../settings/member_config.ts';
import { storedLevel } from '../../state/cluster_version.ts';
import { recordedMembers } from '../../state/member_commands.ts';
import { TABLES, type TableStore } from '../../state/store/table_store.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import { SqlTableStore } from '../../storage/sql_table_store.ts';
import { mayHaveDirectory } from './other_cluster.ts';

/**
 * The default cluster and the directory each begin with their first request, which may come during
 * an upgrade. So each first asks the other whether a rollback must stay possible.
 * @returns null unless this object begins such a cluster
 */
export function askDeploymentLevel(
  name: string,
  bindings: MemberBindings,
  sql: Sql,
): Promise<number> | null {
  const { kind } = roleOf(name);
  if (kind === 'named' || bindings.EDGETCD_FEATURE_DELAY || hasDatabase(sql)) return null;
  if (kind === 'member') {
    const { cluster, self } = memberConfig(name, bindings);
    if (!mayHaveDirectory(bindings, self.url)) return null;
    return levelAt(bindings, [directoryObject(cluster)]);
  }
  const { ETCD_NAME: only, ETCD_INITIAL_CLUSTER: list = '' } = bindings;
  const members = only ? [only] : (parsePairs(list)?.map(([member]) => member) ?? ['default']);
  const deployment = name.slice(0, -directoryObject('').length);
  return levelAt(
    bindings,
    members.map((member) => `${deployment}/${member}`),
  );
}

/** The level of the first object that has one. Silence may mean an earlier release. */
async function levelAt(bindings: MemberBindings, objects: readonly string[]): Promise<number> {
  const { jurisdiction, locations } = readPlacement(new EnvReader<keyof MemberBindings>(bindings));
  const known = new Set(objects);
  let isNew = true;
  for (const object of known) {
    const folder = object.slice(0, object.lastIndexOf('/') + 1);
    // The first request to an object decides where the platform creates it.
    const locationHint = locations.get(object.slice(folder.length));
    const reply = await objectsIn(bindings.MEMBER, jurisdiction)
      .getByName(object, locationHint ? { locationHint } : {})
      .cluster({ kind: 'describe' })
      .catch(() => null);
    const { level, successors = [] } = reply?.outcome === 'absent' ? reply : {};
    if (typeof level === 'number') return level;
    isNew &&= level === null;
    for (const successor of successors) known.add(folder + successor);
  }
  return isNew ? FEATURE_LEVEL : levelBefore(FEATURE_LEVEL);
}

/** The answer, from the rows. It neither starts the member nor creates a database. */
export function describeLevel(sql: Sql, state: TableStore | null): ClusterReply {
  const outcome = 'absent';
  if (!hasDatabase(sql)) return { outcome, level: null };
  const successors = recordedSuccessors(sql)?.map(({ name }) => name);
  if (successors) return { outcome, successors };
  const meta = new MetaTable(sql);
  const first = meta.bytes(FIRST_LEVEL_ROW);
  const store = state ?? new SqlTableStore(sql, meta, TABLES);
  const level = Math.max(storedLevel(store), first ? new BinaryReader(first).varint() : 0) || null;
  const identity = loadIdentity(meta) ?? readmittedIdentity(meta);
  if (identity === null) return { outcome, level };
  const applied = recordedMembers(store).all.map(({ peerUrls: [url = ''] }) => ({ url }));
  const founders = namesInUrls(applied.length > 0 ? applied : identity.members);
  const takesPart = recordedReason(meta) === null;
  return { outcome, level, founders, ...(takesPart && { ids: idsOf(identity, sql, meta) }) };
}

function idsOf({ clusterId, memberId }: ClusterIdentity, sql: Sql, meta: MetaTable): MemberIds {
  const own = meta.text('databaseId');
  const databases = { ...recordedDatabases(sql), ...(own && { [memberId]: own }) };
  return { cluster: clusterId, member: memberId, databases };
}
