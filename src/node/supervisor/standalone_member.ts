import type { MemberOptions } from '../../cli/local/member_options.ts';
import { defaults } from '../../shared/config.ts';
import { bothFamilies, claimSocket } from '../common/bind.ts';
import { distinctListeners, nameOf } from '../common/listen_url.ts';
import { StartError } from '../common/start_error.ts';
import type { DataDirectory, StandaloneRecord } from './data_directory.ts';
import type { ClusterPlan } from './local_cluster.ts';
import { portIsFree } from './ports.ts';
import { systemLookup } from './system_resolver.ts';

/** Plans a member that takes its configuration from etcd's flags and finds its cluster itself. */
export async function planStandaloneMember(
  options: MemberOptions,
  directory: DataDirectory,
): Promise<ClusterPlan> {
  const { name, clientListeners, httpListeners, peerListeners, metricsListeners, variables } =
    options;
  const clusterName = variables['EDGETCD_CLUSTER'] ?? defaults.clusterName;
  const record = { version: 1, cluster: clusterName, name } as const;
  checkDirectory(directory, record);
  const all = distinctListeners([
    ...clientListeners,
    ...httpListeners,
    ...peerListeners,
    ...metricsListeners,
  ]);
  const bound = await bothFamilies(all);
  for (const at of all) {
    if ('path' in at) await claimSocket(at.path);
    else if (!(await portIsFree(at.port, bound(at).host))) {
      throw new StartError(`listen tcp ${nameOf(at)}: bind: address already in use`);
    }
  }
  // If a resolver for DNS over HTTPS is set, the member sends its queries there itself.
  const lookup =
    variables['EDGETCD_DNS_OVER_HTTPS'] === undefined
      ? systemLookup(variables['EDGETCD_DNS_SERVERS'] ?? null)
      : undefined;
  directory.writeStandalone(record);
  const member = { ...options, lookup };
  return { clusterName, members: [member], isSingleMember: true };
}

/** Rejects the directory of another member: a member with a new name must begin empty. */
function checkDirectory(directory: DataDirectory, wanted: StandaloneRecord): void {
  const { path } = directory;
  if (directory.readRecord() !== null || directory.readMember() !== null) {
    throw new StartError(`${path} was created by npm start; choose another --data-dir`);
  }
  const restored = directory.readRestore()?.name ?? wanted.name;
  if (restored !== wanted.name) {
    throw new StartError(`${path} was restored with --name ${restored}, not ${wanted.name}`);
  }
  const kept = directory.readStandalone();
  if (kept === null || (kept.name === wanted.name && kept.cluster === wanted.cluster)) return;
  throw new StartError(
    `${path} holds member ${kept.name} of ${kept.cluster}, not ${wanted.name} of ` +
      `${wanted.cluster}; choose another --data-dir`,
  );
}
