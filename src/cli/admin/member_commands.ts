import { Code, EtcdError, type messages } from '../../client/index.ts';
import { quoted } from '../client/go_text.ts';
import { hexId } from '../client/key_requests.ts';
import { isMessage, printHeader, printMessage, printRows } from '../client/print.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { FORMATS } from '../global_flags.ts';
import type { ClientFlag } from '../spelling.ts';
import type { Task } from '../task.ts';

const PEER_URLS: ClientFlag = {
  flag: 'peer-urls',
  value: '<url,…>',
  meaning: 'Where the other members reach it',
};

export const commands: Commands = {
  'member list': {
    about: 'Lists the members of the cluster.',
    usage: '[flags]',
    flags: [
      {
        flag: 'consistency',
        value: '<letter>',
        meaning: 'l: confirmed by a quorum, s: as one member knows them',
        fallback: 'l, or s without a quorum',
      },
    ],
    formats: FORMATS,
    hasHex: true,
    examples: ['member list -w table'],
    run: list,
  },
  'member add': {
    about: 'Adds a member. Start it afterwards.',
    usage: '<name> [flags]',
    formats: ['simple', 'json', 'protobuf'],
    flags: [PEER_URLS, { flag: 'learner', meaning: 'It does not vote until it is promoted' }],
    examples: ['member add m4 --peer-urls https://m4.example.com'],
    run: add,
  },
  'member remove': {
    about: 'Removes a member. It can never return with this id.',
    usage: '<id> [flags]',
    formats: ['simple', 'json', 'protobuf'],
    examples: ['member remove 8211f1d0f64f3269'],
    run: remove,
  },
  'member update': {
    about: 'Changes the URLs at which the other members reach a member.',
    usage: '<id> [flags]',
    formats: ['simple', 'json', 'protobuf'],
    flags: [PEER_URLS],
    examples: ['member update 8211f1d0f64f3269 --peer-urls https://m4.example.com'],
    run: update,
  },
  'member promote': {
    about: 'Makes a learner a voter.',
    usage: '<id> [flags]',
    formats: ['simple', 'json', 'protobuf'],
    examples: ['member promote 8211f1d0f64f3269'],
    run: promote,
  },
};

/** An operator needs the list most when the quorum is lost. */
export async function readMembers(task: Task): Promise<messages.MemberListResponse> {
  const consistency = task.text('consistency');
  if (consistency !== null && !['l', 's'].includes(consistency)) {
    throw new Failure(`unknown consistency flag "${consistency}"`, Exit.format);
  }
  const etcd = await task.etcd();
  const read = (linearizable: boolean) => etcd.call('/v3/cluster/member/list', { linearizable });
  if (consistency !== null) return read(consistency === 'l');
  return read(true).catch(async (error: unknown) => {
    const codes: readonly Code[] = [Code.unavailable, Code.deadlineExceeded];
    if (!(error instanceof EtcdError) || !codes.includes(error.code)) throw error;
    const response = await read(false).catch(() => Promise.reject(error));
    task.err.line('No quorum confirms this list: it is that of one member, and may be out of date');
    return response;
  });
}

async function list(task: Task): Promise<void> {
  const response = await readMembers(task);
  const { out, format } = task;
  if (isMessage(task)) {
    if (task.isHex && format === 'json') out.line(hexJson(response));
    else printMessage(task, 'MemberListResponse', response);
    return;
  }
  if (format === 'fields') {
    printHeader(out, response.header);
    for (const member of response.members) printFields(task, member);
    return;
  }
  const titles = ['ID', 'Status', 'Name', 'Peer Addrs', 'Client Addrs', 'Is Learner'];
  const rows = response.members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
    const status = name === '' ? 'unstarted' : 'started';
    const urls = [peerURLs.join(','), clientURLs.join(',')];
    return [ID.toString(16), status, name, ...urls, String(isLearner)];
  });
  printRows(task, titles, rows);
}

/** JSON with ids as other commands take them, which `--hex` selects since etcdctl 3.5. */
function hexJson({ header, members }: messages.MemberListResponse): string {
  const hex = (id = 0n): string => id.toString(16);
  return JSON.stringify({
    header: {
      cluster_id: hex(header?.clusterId),
      member_id: hex(header?.memberId),
      raft_term: Number(header?.raftTerm ?? 0),
    },
    // etcdctl 3.5 writes clientURLS, and 3.6 clientURLs.
    members: members.map(({ ID, name, peerURLs, clientURLs }) => {
      return { ID: hex(ID), name, peerURLs, clientURLS: clientURLs, clientURLs };
    }),
  });
}

function printFields({ out }: Task, member: messages.Member): void {
  out.line(`"ID" : ${member.ID}`);
  out.line(`"Name" : ${quoted(member.name)}`);
  for (const url of member.peerURLs) out.line(`"PeerURL" : ${quoted(url)}`);
  for (const url of member.clientURLs) out.line(`"ClientURL" : ${quoted(url)}`);
  out.line(`"IsLearner" : ${member.isLearner}`);
  out.line('');
}

function peerUrlsOf(task: Task): string[] {
  const text = task.text('peer-urls');
  if (text === null) throw badArguments('member peer urls not provided');
  return text.split(',');
}

function idOf({ args }: Task): bigint {
  const [text, ...more] = args;
  if (text === undefined || more.length > 0) throw badArguments('member ID is not provided');
  return hexId(text, 'bad member ID arg', 'ParseUint');
}

/** Prints what happened to a member. */
function told(
  { out }: Task,
  id: bigint | undefined,
  what: string,
  header: messages.ResponseHeader | undefined,
): void {
  const [member, cluster] = [id, header?.clusterId].map((each) => (each ?? 0n).toString(16));
  out.line(`Member ${member?.padStart(16)} ${what} cluster ${cluster?.padStart(16)}`);
}

async function add(task: Task): Promise<void> {
  const [name, ...more] = task.args;
  if (name === undefined) throw badArguments('member name not provided');
  if (more.length > 0) throw badArguments('too many arguments');
  const peerURLs = peerUrlsOf(task);
  const isLearner = task.line.isOn('learner');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/cluster/member/add', { peerURLs, isLearner });
  const { out } = task;
  if (isMessage(task)) {
    printMessage(task, 'MemberAddResponse', response);
    return;
  }
  const { header, member, members } = response;
  told(task, member?.ID, 'added to', header);
  const known = members.flatMap((each) =>
    each.peerURLs.map((url) => `${each.ID === member?.ID ? name : each.name}=${url}`),
  );
  out.line(`\nETCD_NAME=${quoted(name)}`);
  out.line(`ETCD_INITIAL_CLUSTER=${quoted(known.join(','))}`);
  out.line(`ETCD_INITIAL_ADVERTISE_PEER_URLS=${quoted(peerURLs.join(','))}`);
  out.line('ETCD_INITIAL_CLUSTER_STATE="existing"');
}

async function remove(task: Task): Promise<void> {
  const ID = idOf(task);
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/cluster/member/remove', { ID });
  if (isMessage(task)) printMessage(task, 'MemberRemoveResponse', response);
  else told(task, ID, 'removed from', response.header);
}

async function update(task: Task): Promise<void> {
  const ID = idOf(task);
  const peerURLs = peerUrlsOf(task);
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/cluster/member/update', { ID, peerURLs });
  if (isMessage(task)) printMessage(task, 'MemberUpdateResponse', response);
  else told(task, ID, 'updated in', response.header);
}

async function promote(task: Task): Promise<void> {
  const ID = idOf(task);
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/cluster/member/promote', { ID });
  if (isMessage(task)) printMessage(task, 'MemberPromoteResponse', response);
  else told(task, ID, 'promoted in', response.header);
}
