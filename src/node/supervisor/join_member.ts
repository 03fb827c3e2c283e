import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JoinOptions } from '../../cli/local/join_options.ts';
import { Etcd, EtcdError, type EtcdOptions, type messages } from '../../client/index.ts';
import { isPeerUrl } from '../../shared/api/placement/peer_url.ts';
import { defaults } from '../../shared/config.ts';
import type { Console } from '../common/console.ts';
import { urlOf } from '../common/listen_url.ts';
import { StartError } from '../common/start_error.ts';
import { type Dial, dialer } from '../front/endpoints.ts';
import type { DataDirectory, MemberRecord } from './data_directory.ts';
import type { ClusterPlan } from './local_cluster.ts';
import { requestMember } from './member_request.ts';
import { freePort, planPeerPorts, portIsFree } from './ports.ts';
import type { ProcessTls } from './process_tls.ts';
import { joiningMemberBindings, listenerAt, listenersOf } from './worker_bindings.ts';

const TIMEOUT_MS = 15_000;

/** Plans a member that joins a running cluster. The first start adds the member to the cluster. */
export async function planJoiningMember(
  options: JoinOptions,
  directory: DataDirectory,
  console: Console,
  tls: ProcessTls | null,
): Promise<ClusterPlan> {
  if (directory.readRecord() !== null) {
    throw new StartError(`${directory.path} contains an entire cluster; choose another --data-dir`);
  }
  const record = directory.readMember() ?? (await registerMember(options, directory, console, tls));
  const { name, cluster } = record;
  const port = options.port ?? record.port;
  const peerPort = record.peerPort ?? port;
  for (const each of new Set([port, peerPort])) {
    if (await portIsFree(each)) continue;
    throw new StartError(`port ${each} is in use; choose another with --port`);
  }
  const variables = joiningMemberBindings(record, port, options);
  const member = { name, ...listenersOf({ port, peerPort }, options.tls), variables };
  return { clusterName: cluster, members: [member], isSingleMember: true };
}

/** Adds the member to the cluster, and stores the result before the member runs. */
async function registerMember(
  options: JoinOptions,
  directory: DataDirectory,
  console: Console,
  tls: ProcessTls | null,
): Promise<MemberRecord> {
  const { join: url, name, variables } = options;
  if (url === null || name === null) {
    throw new StartError(
      `${directory.path} contains no member; name a member of its cluster with --join`,
    );
  }
  const secret = variables['PEER_SECRET'] || readPeerSecret(options.secretFrom);
  const port = options.port ?? (await freePort());
  const peerPort = options.grpc ? await choosePeerPort(port) : port;
  const peerUrl = options.peerUrl ?? urlOf(listenerAt(peerPort, options.tls?.peers));
  if (!isPeerUrl(peerUrl)) {
    throw new StartError(`--peer-url must name a host and a port, as http://10.0.0.4:${port}`);
  }
  const dial = dialer(tls?.clients);
  const members = await addMember(url, options, peerUrl, console, dial).catch((error: unknown) => {
    throw error instanceof EtcdError ? new StartError(`${url}: ${error.message}`) : error;
  });
  const peers = members
    .filter(({ peerURLs }) => !peerURLs.includes(peerUrl))
    .flatMap(({ ID, name: peer, peerURLs }) =>
      peerURLs.map((at): [string, string] => [peer || `unnamed-${ID}`, at]),
    );
  const object = peers.find(([, at]) => !/^https?:/.test(at));
  if (object) {
    throw new StartError(
      `the members are objects of one deployment (${object[1]}): see docs/operation/maintenance.md`,
    );
  }
  const cluster = variables['EDGETCD_CLUSTER'] || defaults.clusterName;
  const shared = { version: 1, cluster, name, port, peerUrl, peers, secret } as const;
  const record: MemberRecord = peerPort === port ? shared : { ...shared, peerPort };
  directory.writeMember(record);
  return record;
}

/** The next port, as for etcd, or any free one. */
async function choosePeerPort(port: number): Promise<number> {
  const [next = 0] = planPeerPorts([port]);
  return (await portIsFree(next)) ? next : freePort();
}

/** Adds the member unless the cluster has it. @returns all members */
async function addMember(
  url: string,
  { learner, name, user }: JoinOptions,
  peerUrl: string,
  console: Console,
  dial: Dial,
): Promise<readonly messages.Member[]> {
  const [, username, password = ''] = /^([^:]+):(.*)$/s.exec(user ?? '') ?? [];
  const login = username === undefined ? {} : { auth: { username, password } };
  using etcd = new Etcd({ endpoints: url, timeoutMs: TIMEOUT_MS, fetch: fetchBy(dial), ...login });
  // The members as of this moment, not as one member has applied them.
  const { members } = await etcd.call('/v3/cluster/member/list', { linearizable: true });
  const known = members.find(({ peerURLs }) => peerURLs.includes(peerUrl));
  if (known && known.name !== '') {
    throw new StartError(
      `${known.name} (${known.ID}) already has ${peerUrl}, and its data is not in this directory; ` +
        'if the data is lost, remove the member from the cluster first',
    );
  }
  const taken = members.find((member) => member.name === name);
  if (taken)
    throw new StartError(`the name ${name} is taken by the member at ${taken.peerURLs.join()}`);
  if (known) {
    console.line(`${name} was added before, as ${known.ID} at ${peerUrl}`);
    return members;
  }
  const request = { peerURLs: [peerUrl], isLearner: learner };
  const { members: all } = await etcd.call('/v3/cluster/member/add', request);
  const id = all.find(({ peerURLs }) => peerURLs.includes(peerUrl))?.ID ?? '';
  console.line(
    `${name} is added to the cluster${learner ? ' as a learner' : ''}: ${id}, ${peerUrl}`,
  );
  return all;
}

/** A fetch for short calls, with the member's certificates. */
function fetchBy(dial: Dial): NonNullable<EtcdOptions['fetch']> {
  return async (url, init) => {
    const request = {
      body: String(init?.body),
      headers: init?.headers as Record<string, string>,
      dial,
    };
    const { status, headers, body } = await requestMember(url, TIMEOUT_MS, request);
    return new Response(body, { status, headers: headers as Record<string, string> });
  };
}

/** A process that can read the cluster's data directory may join as a member. */
function readPeerSecret(directory: string): string {
  const path = join(directory, 'peer.secret');
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    throw new StartError(
      `cannot read ${path}: name the cluster's data directory with --secret-from, ` +
        'or set PEER_SECRET to the secret of its members',
    );
  }
}
