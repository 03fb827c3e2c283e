import { relative } from 'node:path';
import { must } from '../../shared/lib/assert.ts';
import type { Console } from '../common/console.ts';
import { StartError } from '../common/start_error.ts';
import { CONSOLE_PATH } from '../console/console_path.ts';
import type { TlsSettings } from '../tls/tls_settings.ts';
import type { LocalCluster } from './local_cluster.ts';
import type { SupervisedMember } from './member_process.ts';
import type { Probe } from './probe.ts';

/** How long to wait for the members before naming those that are not ready. */
const readyWithinMs = 30_000;

/**
 * The clients that the cluster serves: all, authenticated ones, or none while authentication is
 * off.
 */
type Access = 'open' | 'login' | 'closed';

type ReadyProbe = Extract<Probe, { state: 'ready' }>;

interface MemberState {
  readonly member: SupervisedMember;
  readonly probe: Probe;
}

/**
 * Waits until the members serve, then prints how to reach them. It names the members that do not
 * serve; a late one delays the report by `readyWithinMs` at most.
 * @throws StartError when all members refuse to serve
 */
export async function showReady(
  cluster: LocalCluster,
  console: Console,
  stop: AbortSignal,
): Promise<void> {
  for (;;) {
    const deadlineMs = performance.now() + readyWithinMs;
    const states = await probeAll(
      cluster.members,
      () => stop.aborted || performance.now() > deadlineMs,
    );
    if (stop.aborted) return;
    for (const { member, probe } of states) {
      if (probe.state !== 'waiting') continue;
      console.warning(`${member.name} (${member.url}) is not ready: ${probe.reason}`);
    }
    if (states.every(({ probe }) => probe.state === 'refused')) {
      throw new StartError('no member serves; the reasons are above');
    }
    if (states.some(({ probe }) => probe.state === 'ready')) {
      return showTable(cluster, console, states);
    }
    console.warning(
      `no member serves after ${readyWithinMs / 1_000} s; still waiting (Ctrl-C stops the cluster)`,
    );
  }
}

function probeAll(
  members: readonly SupervisedMember[],
  isOver: () => boolean,
): Promise<MemberState[]> {
  return Promise.all(
    members.map(async (member) => ({ member, probe: await member.waitUntilReady(isOver) })),
  );
}

function showTable(cluster: LocalCluster, console: Console, states: readonly MemberState[]): void {
  const leader = findLeader(states);
  console.line();
  console.heading(
    `edgetcd ${cluster.isSingleMember ? 'member' : `cluster "${cluster.name}"`} is ready`,
  );
  console.table([
    ['member', 'endpoint', 'pid', 'data'],
    ...cluster.members.map(({ name, url, pid }) => [
      name,
      url,
      String(pid ?? '-'),
      shownPath(cluster.directory.memberPath(name)),
    ]),
  ]);
  const { url } = leader ?? must(cluster.members[0], 'a cluster has a member');
  const access = accessOf(states);
  if (access === 'open' && !cluster.isSingleMember) {
    console.line(`leader: ${leader?.name ?? 'not among the members that respond'}`);
  }
  if (cluster.hasConsole && url.startsWith('http')) console.line(`console: ${url}${CONSOLE_PATH}`);
  if (cluster.isSingleMember) return showMemberSteps(console, states);
  console.line();
  const curl = ['curl', ...curlFlags(cluster.tls?.clients?.settings)].join(' ');
  for (const line of firstSteps(access, url)) console.line(line.replace(/^curl/, () => curl));
  console.line();
  console.line('Ctrl-C stops it; npm start with the same --data-dir starts it again');
}

function curlFlags(tls?: TlsSettings): string[] {
  if (!tls?.keyPair) return [];
  const authority = tls.selfSignedYears === null ? '<ca.crt>' : shownPath(tls.keyPair.certFile);
  return [
    '--cacert',
    authority,
    ...(tls.trustedCaFile ? ['--cert <client.crt> --key <client.key>'] : []),
  ];
}

/** The access that the ready members grant to a client without a login. */
function accessOf(states: readonly MemberState[]): Access {
  const ready = states.flatMap(({ probe }) => (probe.state === 'ready' ? [probe] : []));
  if (ready.some(({ memberId }) => memberId !== null)) return 'open';
  return ready.some(({ closed }) => closed) ? 'closed' : 'login';
}

/** The first commands for a new user, as lines to copy. */
export function firstSteps(access: Access, url: string): string[] {
  const calls = (curl: string) => [
    `${curl} ${url}/v3/kv/put -d '{"key_utf8":"foo","value_utf8":"bar"}'`,
    `${curl} '${url}/v3/kv/range?utf8=true' -d '{"key_utf8":"foo"}'`,
  ];
  switch (access) {
    case 'open':
      return ['# write a key, and read it', ...calls('curl')];
    case 'login':
      return [
        "# write a key, and read it; authentication is on, so each call asks for root's password",
        ...calls('curl -u root'),
      ];
    case 'closed':
      return [
        'The cluster is closed: it serves no client and accepts no login. Two variables open it at the next start:',
        '  ETCD_ROOT_PASSWORD=<password>  enables authentication, once, with the user root',
        '  ALLOW_NONE_AUTHENTICATION=yes  serves every client that can reach it, as without the variable',
      ];
  }
}

/** Prints the next steps for a single member. */
function showMemberSteps(console: Console, states: readonly MemberState[]): void {
  for (const { member, probe } of states) {
    if (probe.state !== 'ready' || !probe.learner) continue;
    const { name } = member;
    console.line();
    console.line(`${name} is a learner; to give it a vote, send any other member this request:`);
    console.line(`curl <url>/v3/cluster/member/promote -d '{"ID":"${probe.memberId}"}'`);
  }
  if (accessOf(states) === 'closed') {
    console.line();
    console.line(
      'It serves no client until authentication is enabled: ETCD_ROOT_PASSWORD=<password> enables',
    );
    console.line('it, once. ALLOW_NONE_AUTHENTICATION=yes serves every client that can reach it.');
  }
  console.line();
  console.line('Ctrl-C stops it; the same --data-dir starts it again');
}

/** The member that most members name as their leader: during an election they may differ. */
function findLeader(states: readonly MemberState[]): SupervisedMember | null {
  const ready = states.flatMap(({ member, probe }) =>
    probe.state === 'ready' && probe.memberId !== null ? [{ member, probe }] : [],
  );
  const votes = ({ probe }: { probe: ReadyProbe }): number =>
    ready.filter((other) => other.probe.leaderId === probe.memberId).length;
  const [first] = ready.sort((a, b) => votes(b) - votes(a));
  return first !== undefined && votes(first) > 0 ? first.member : null;
}

/** The path, relative to the working directory if it is inside. */
function shownPath(path: string): string {
  const fromHere = relative(process.cwd(), path);
  return fromHere.startsWith('..') ? path : fromHere;
}
