import { Code, type Etcd, EtcdError, type messages } from '../../client/index.ts';
import { durationText, messageJson, quoted, sizeText, textJson } from '../client/go_text.ts';
import { printHeader, printRows, printTable } from '../client/print.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure, failureOf, reasonOf } from '../failure.ts';
import { FORMATS as ALL_FORMATS, ALL_MEMBERS, MEMBERS_FLAG } from '../global_flags.ts';
import { wholeNumber } from '../parsed.ts';
import type { Task } from '../task.ts';

const FORMATS = ['simple', 'json', 'fields', 'table'] as const;

export const commands: Commands = {
  'endpoint health': {
    about: 'Checks whether each endpoint can reach a majority.',
    usage: '[flags]',
    formats: FORMATS,
    flags: [MEMBERS_FLAG],
    examples: ['endpoint health --cluster'],
    run: health,
  },
  'endpoint status': {
    about: 'Shows the state of the member at each endpoint.',
    usage: '[flags]',
    formats: FORMATS,
    flags: [MEMBERS_FLAG],
    examples: ['endpoint status --cluster -w table'],
    run: status,
  },
  'endpoint hashkv': {
    about: 'Prints a checksum of the keys at each endpoint.',
    usage: '[flags]',
    formats: FORMATS,
    flags: [MEMBERS_FLAG, { flag: 'rev', value: '<revision>', meaning: 'As of this revision' }],
    examples: ['endpoint hashkv --cluster --rev 100'],
    run: hashKv,
  },
  defrag: {
    about: 'Returns unused space of the database, where the platform supports it.',
    usage: '[flags]',
    formats: ALL_FORMATS,
    flags: [MEMBERS_FLAG],
    examples: ['defrag --cluster'],
    run: defrag,
  },
};

/** The result for an endpoint. */
interface Asked<T> {
  readonly endpoint: string;
  readonly answer: T | null;
  /** Why there is no answer. */
  readonly error: string;
  readonly tookMs: number;
}

async function endpointsOf(task: Task): Promise<readonly string[]> {
  const [extra] = task.args;
  if (extra !== undefined) {
    const way = '--cluster=<name>, with an equals sign, chooses a named cluster';
    throw badArguments(`unexpected argument "${extra}": ${way}`);
  }
  if (task.text('cluster') !== ALL_MEMBERS) return task.target.endpoints;
  const etcd = await task.etcd();
  const urls = (await etcd.cluster.memberList()).flatMap(({ clientURLs }) => clientURLs);
  // The members of a deployment share one URL. The client adds the path of a named cluster itself.
  const { cluster } = task.target.access;
  return [...new Set(urls)].map((url) => (cluster ? url.replace(/\/clusters\/[^/]+$/, '') : url));
}

/** Calls all endpoints at the same time. */
async function askAll<T>(task: Task, ask: (etcd: Etcd) => Promise<T>): Promise<Asked<T>[]> {
  const endpoints = await endpointsOf(task);
  return Promise.all(
    endpoints.map(async (endpoint) => {
      const startMs = performance.now();
      const etcd = await task.target.clientOf([endpoint]);
      const result = await ask(etcd).then(
        (answer) => ({ answer, error: '' }),
        (error) => {
          if (!(error instanceof EtcdError)) throw error;
          return { answer: null, error: reasonOf(error) };
        },
      );
      return { endpoint, ...result, tookMs: performance.now() - startMs };
    }),
  );
}

/** A member that denies a request has asked the leader for it, so it is healthy. */
async function unlessDenied<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request;
  } catch (error) {
    const isDenied = error instanceof EtcdError && failureOf(error).exit === Exit.denied;
    if (!isDenied) throw error;
    return null;
  }
}

/** Checks that a member serves, and that no alarm stops writes. @throws EtcdError */
async function isServing(etcd: Etcd): Promise<true> {
  const [, alarms] = await Promise.all([
    unlessDenied(etcd.get('health').exists()),
    unlessDenied(etcd.maintenance.alarms()),
  ]);
  if (alarms === null || alarms.length === 0) return true;
  const names = alarms.map(({ alarm }) => `${alarm} `).join('');
  throw new EtcdError(Code.unavailable, `Active Alarm(s): ${names}`);
}

async function health(task: Task): Promise<number> {
  const all = await askAll(task, isServing);
  const { out, err, format } = task;
  const took = ({ tookMs }: Asked<true>): string => durationText(tookMs);
  if (format === 'json') {
    const rows = all.map((each) => {
      const error = each.error === '' ? '' : `,"error":${textJson(each.error)}`;
      const place = `"endpoint":${textJson(each.endpoint)}`;
      return `{${place},"health":${each.answer !== null},"took":"${took(each)}"${error}}`;
    });
    out.line(`[${rows.join(',')}]`);
  } else if (format === 'table') {
    const rows = all.map((each) => {
      return [each.endpoint, String(each.answer !== null), took(each), each.error];
    });
    printTable(out, ['endpoint', 'health', 'took', 'error'], rows);
  } else if (format === 'fields') {
    for (const each of all) {
      out.line(`"Endpoint" : ${quoted(each.endpoint)}\n"Health" : ${each.answer !== null}`);
      out.line(`"Took" : ${took(each)}\n"Error" : ${each.error}\n`);
    }
  } else {
    const proposal = 'committed proposal: took =';
    for (const each of all) {
      // Like etcdctl 3.5. Scripts for 3.4, which writes to standard error, read that, too.
      if (each.answer)
        out.line(`${each.endpoint} is healthy: successfully ${proposal} ${took(each)}`);
      else err.line(`${each.endpoint} is unhealthy: failed to commit proposal: ${each.error}`);
    }
  }
  if (all.every(({ answer }) => answer !== null)) return 0;
  throw new Failure('unhealthy cluster');
}

/** Reports the endpoints without an answer. @returns the others, and the exit code */
function answered<T>(task: Task, what: string, all: readonly Asked<T>[]) {
  const found = all.flatMap(({ endpoint, answer, error }) => {
    if (answer !== null) return [{ endpoint, answer }];
    task.err.line(`Failed to get the ${what} of endpoint ${endpoint} (${error})`);
    return [];
  });
  return { found, exit: found.length === all.length ? 0 : Exit.error };
}

const STATUS_TITLES = [
  ...['endpoint', 'ID', 'version', 'db size', 'is leader', 'is learner'],
  ...['raft term', 'raft index', 'raft applied index', 'errors'],
];

async function status(task: Task): Promise<number> {
  const all = await askAll(task, (etcd) => etcd.maintenance.status());
  const { found, exit } = answered(task, 'status', all);
  const { out, format } = task;
  if (format === 'json') {
    const rows = found.map(({ endpoint, answer }) => {
      return `{"Endpoint":${textJson(endpoint)},"Status":${messageJson('StatusResponse', answer)}}`;
    });
    out.line(`[${rows.join(',')}]`);
  } else if (format === 'fields') {
    for (const { endpoint, answer } of found) printStatusFields(task, endpoint, answer);
  } else {
    const rows = found.map(({ endpoint, answer }) => {
      const { header, version, dbSize, leader, isLearner, errors } = answer;
      const id = header?.memberId ?? 0n;
      const raft = [answer.raftTerm, answer.raftIndex, answer.raftAppliedIndex].map(String);
      const roles = [leader === id, isLearner].map(String);
      const place = [endpoint, id.toString(16), version, sizeText(dbSize)];
      return [...place, ...roles, ...raft, errors.join(', ')];
    });
    printRows(task, STATUS_TITLES, rows);
  }
  return exit;
}

function printStatusFields({ out }: Task, endpoint: string, answer: messages.StatusResponse): void {
  printHeader(out, answer.header);
  out.line(`"Version" : ${quoted(answer.version)}`);
  out.line(`"DBSize" : ${answer.dbSize}`);
  out.line(`"Leader" : ${answer.leader}`);
  out.line(`"IsLearner" : ${answer.isLearner}`);
  out.line(`"RaftIndex" : ${answer.raftIndex}`);
  out.line(`"RaftAppliedIndex" : ${answer.raftAppliedIndex}`);
  out.line(`"Errors" : [${answer.errors.join(' ')}]`);
  out.line(`"Endpoint" : ${quoted(endpoint)}\n`);
}

async function hashKv(task: Task): Promise<number> {
  const revision = wholeNumber(task, 'rev');
  const all = await askAll(task, (etcd) => etcd.maintenance.hashKV(revision));
  const { found, exit } = answered(task, 'hash', all);
  const { out, format } = task;
  if (format === 'json') {
    const rows = found.map(({ endpoint, answer }) => {
      return `{"Endpoint":${textJson(endpoint)},"HashKV":${messageJson('HashKVResponse', answer)}}`;
    });
    out.line(`[${rows.join(',')}]`);
  } else if (format === 'fields') {
    for (const { endpoint, answer } of found) {
      printHeader(out, answer.header);
      out.line(`"Endpoint" : ${quoted(endpoint)}\n"Hash" : ${answer.hash}\n`);
    }
  } else {
    const rows = found.map(({ endpoint, answer }) => [endpoint, String(answer.hash)]);
    printRows(task, ['endpoint', 'hash'], rows);
  }
  return exit;
}

async function defrag(task: Task): Promise<number> {
  const all = await askAll(task, (etcd) => etcd.maintenance.defragment());
  for (const { endpoint, error } of all) {
    if (error === '') task.out.line(`Finished defragmenting etcd member[${endpoint}]`);
    else task.err.line(`Failed to defragment etcd member[${endpoint}] (${error})`);
  }
  return all.every(({ error }) => error === '') ? 0 : Exit.error;
}
