import type { StartOptions } from '../../cli/local/start_options.ts';
import type { Console } from '../common/console.ts';
import { StartError } from '../common/start_error.ts';
import { type ClusterRecord, checkRecord, type DataDirectory } from './data_directory.ts';
import type { ClusterPlan } from './local_cluster.ts';
import { planPeerPorts, planPorts, portIsFree } from './ports.ts';
import {
  clustersHostOf,
  listenersOf,
  type MemberAddress,
  memberAddresses,
  memberBindings,
} from './worker_bindings.ts';

/** Plans all members of the cluster in the directory, or of a new cluster. */
export async function planCluster(
  options: StartOptions,
  directory: DataDirectory,
  console: Console,
): Promise<ClusterPlan> {
  if (directory.readRestore() !== null) {
    throw new StartError(
      `${directory.path} was restored for one member: start npm run member on it`,
    );
  }
  const kept = directory.readRecord();
  const record = recordOf(options, kept, directory.path);
  const peerPorts = options.grpc ? planPeerPorts(record.ports) : record.ports;
  const all = memberAddresses(record.ports, peerPorts);
  const addresses = await withoutReplaced(all, kept?.removed ?? []);
  if (addresses.length === 0) {
    throw new StartError(`all members in ${directory.path} were removed from their cluster`);
  }
  await checkPorts(addresses);
  if (kept === null) directory.writeRecord(record);
  const shared = {
    clusterName: record.name,
    clusterToken: kept?.token ?? record.name,
    members: addresses,
    identityPorts: (kept ?? record).ports,
    peerSecret: directory.peerSecret(),
    logLevel: options.logLevel,
    tls: options.tls,
    environment: options.variables,
  };
  const members = addresses.map((address) => ({
    name: address.name,
    ...listenersOf(address, options.tls),
    clustersHost: clustersHostOf(address, shared)?.name,
    variables: memberBindings(address, shared),
    onRemoved: () => recordRemoval(directory, address.name, console),
  }));
  return { clusterName: record.name, members, isSingleMember: false };
}

/** The record of a new or existing directory, with the ports of this start. */
function recordOf(
  options: StartOptions,
  kept: ClusterRecord | null,
  directory: string,
): ClusterRecord {
  const name = options.name ?? kept?.name ?? options.defaults.name;
  const size = options.size ?? kept?.size ?? options.defaults.size;
  if (kept !== null) checkRecord(kept, { name, size }, directory);
  const first = options.port ?? kept?.ports[0] ?? options.defaults.port;
  return { version: 1, name, size, ports: planPorts(first, size) };
}

async function checkPorts(addresses: readonly MemberAddress[]): Promise<void> {
  for (const address of addresses) {
    const taken = await portInUse(address);
    if (taken === null) continue;
    throw new StartError(
      `port ${taken} is in use (member ${address.name}); choose another first port with --port`,
    );
  }
}

async function portInUse({ port, peerPort }: MemberAddress): Promise<number | null> {
  for (const each of new Set([port, peerPort])) {
    if (!(await portIsFree(each))) return each;
  }
  return null;
}

/**
 * Excludes removed members whose ports are in use, because another member has replaced them. Any
 * other removed member starts: the cluster may have added it again, which only the member can find
 * out.
 */
async function withoutReplaced(
  addresses: readonly MemberAddress[],
  removed: readonly string[],
): Promise<readonly MemberAddress[]> {
  const present: MemberAddress[] = [];
  for (const address of addresses) {
    const isReplaced = removed.includes(address.name) && (await portInUse(address)) !== null;
    if (!isReplaced) present.push(address);
  }
  return present;
}

/** Records that other programs may use the member's ports. Its data stays for the operator. */
function recordRemoval(directory: DataDirectory, member: string, console: Console): void {
  const record = directory.readRecord();
  if (record === null) return;
  const removed = new Set([...(record.removed ?? []), member]);
  directory.writeRecord({ ...record, removed: [...removed] });
  console.warning(
    `${member} was removed from the cluster; it returns when it is added again. ` +
      `Until then its data stays in ${directory.memberPath(member)}`,
  );
}
