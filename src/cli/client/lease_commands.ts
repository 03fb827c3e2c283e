import { EtcdLeaseInvalidError, type messages } from '../../client/index.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { messageFields, messageJson, quoted } from './go_text.ts';
import { hexId } from './key_requests.ts';
import { printHeader, shown } from './print.ts';

const FORMATS = ['simple', 'json', 'fields'] as const;

export const commands: Commands = {
  'lease grant': {
    about: 'Creates a lease.',
    usage: '<seconds> [flags]',
    formats: FORMATS,
    examples: ['lease grant 60'],
    run: grant,
  },
  'lease revoke': {
    about: 'Ends a lease, and deletes its keys.',
    usage: '<id> [flags]',
    formats: FORMATS,
    examples: ['lease revoke 694d5765fc71500b'],
    run: revoke,
  },
  'lease timetolive': {
    about: 'Shows how long a lease still lasts.',
    usage: '<id> [flags]',
    formats: FORMATS,
    hasHex: true,
    flags: [{ flag: 'keys', meaning: 'With the keys that are attached to it' }],
    examples: ['lease timetolive 694d5765fc71500b --keys'],
    run: timeToLive,
  },
  'lease list': {
    about: 'Lists all leases.',
    usage: '[flags]',
    formats: FORMATS,
    examples: ['lease list'],
    run: list,
  },
  'lease keep-alive': {
    about: 'Renews a lease until Ctrl-C.',
    usage: '<id> [flags]',
    formats: FORMATS,
    flags: [{ flag: 'once', meaning: 'Renew it only once' }],
    examples: ['lease keep-alive 694d5765fc71500b'],
    run: keepAlive,
  },
};

/** The id as etcdctl prints it. */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

function onlyArgument({ args }: Task, missing: string): string {
  const [text, ...more] = args;
  if (text === undefined || more.length > 0) throw badArguments(missing);
  return text;
}

/** Go puts the header's own fields in front. */
function flatJson(header: messages.ResponseHeader | undefined, fields: readonly string[]): string {
  return `{${[...messageFields('ResponseHeader', header ?? {}), ...fields].join(',')}}`;
}

async function grant(task: Task): Promise<void> {
  const text = onlyArgument(task, 'lease grant command needs TTL argument');
  if (!/^[+-]?\d+$/.test(text)) {
    throw badArguments(
      `bad TTL (strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax)`,
    );
  }
  const etcd = await task.etcd();
  const { header, ID, TTL } = await etcd.call('/v3/lease/grant', { TTL: Number(text) });
  const { out, format } = task;
  if (format === 'json') {
    out.line(flatJson(header, [`"ID":${ID}`, `"TTL":${TTL}`, '"Error":""']));
  } else if (format === 'fields') {
    printIdAndTtl(task, header, ID, TTL);
  } else {
    out.line(`lease ${leaseText(ID)} granted with TTL(${TTL}s)`);
  }
}

function printIdAndTtl(
  { out }: Task,
  header: messages.ResponseHeader | undefined,
  id: bigint,
  ttl: number,
): void {
  printHeader(out, header);
  out.line(`"ID" : ${id}`);
  out.line(`"TTL" : ${ttl}`);
}

async function revoke(task: Task): Promise<void> {
  const text = onlyArgument(task, 'lease revoke command needs 1 argument');
  const ID = hexId(text, 'bad lease ID arg');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/lease/revoke', { ID }).catch((error) => {
    if (!(error instanceof EtcdLeaseInvalidError)) throw error;
    throw new Failure(`failed to revoke lease (${error.message})`);
  });
  const { out, format } = task;
  if (format === 'json') out.line(messageJson('LeaseRevokeResponse', response));
  else if (format === 'fields') printHeader(out, response.header);
  else out.line(`lease ${leaseText(ID)} revoked`);
}

async function timeToLive(task: Task): Promise<void> {
  const text = onlyArgument(task, 'lease timetolive command needs lease ID as argument');
  const id = hexId(text, 'bad lease ID arg');
  const withKeys = task.line.isOn('keys');
  const etcd = await task.etcd();
  const answer = await etcd.call('/v3/lease/timetolive', { ID: id, keys: withKeys });
  const { header, ID, TTL, grantedTTL, keys } = answer;
  const { out, format } = task;
  if (format === 'json') {
    const names = keys.map((key) => `"${Buffer.from(key).toString('base64')}"`);
    const all = names.length === 0 ? 'null' : `[${names.join(',')}]`;
    const fields = [`"id":${ID}`, `"ttl":${TTL}`, `"granted-ttl":${grantedTTL}`, `"keys":${all}`];
    out.line(flatJson(header, fields));
  } else if (format === 'fields') {
    printIdAndTtl(task, header, ID, TTL);
    out.line(`"GrantedTTL" : ${grantedTTL}`);
    for (const key of keys) out.line(`"Key" : ${quoted(key)}`);
  } else if (grantedTTL === 0 && TTL === -1) {
    out.line(`lease ${leaseText(ID)} already expired`);
  } else {
    const name = `lease ${leaseText(ID)}`;
    const times = `${name} granted with TTL(${grantedTTL}s), remaining(${TTL}s)`;
    const names = keys.flatMap((key, i) => [i === 0 ? '' : ' ', shown(task, key)]);
    out.line(times, ...(withKeys ? [', attached keys([', ...names, '])'] : []));
  }
}

async function list(task: Task): Promise<void> {
  const etcd = await task.etcd();
  const { header, leases } = await etcd.call('/v3/lease/leases', {});
  const { out, format } = task;
  if (format === 'json') {
    const all = leases.map(({ ID }) => `{"id":${ID}}`).join(',');
    out.line(flatJson(header, [`"leases":[${all}]`]));
  } else if (format === 'fields') {
    printHeader(out, header);
    for (const { ID } of leases) out.line(`"ID" : ${ID}`);
  } else {
    out.line(`found ${leases.length} leases`);
    for (const { ID } of leases) out.line(leaseText(ID));
  }
}

async function keepAlive(task: Task): Promise<number> {
  const text = onlyArgument(task, 'lease keep-alive command needs lease ID as argument');
  const id = hexId(text, 'bad lease ID arg');
  const isOnce = task.line.isOn('once');
  const etcd = await task.etcd();
  const lease = etcd.leaseById(id);
  for (;;) {
    try {
      const ttl = await lease.keepaliveOnce();
      await printRenewal(task, id, ttl);
      if (isOnce) return 0;
      task.out.flush();
      await new Promise((resolve) => setTimeout(resolve, (ttl * 1_000) / 3));
    } catch (error) {
      if (!(error instanceof EtcdLeaseInvalidError)) throw error;
      if (isOnce) throw new Failure(error.message, Exit.connection);
      if (task.format === 'simple') task.out.line(`lease ${leaseText(id)} expired or revoked.`);
      return 0;
    }
  }
}

async function printRenewal(task: Task, id: bigint, ttl: number): Promise<void> {
  const { out, format } = task;
  if (format === 'simple') {
    out.line(`lease ${leaseText(id)} keepalived with TTL(${ttl})`);
    return;
  }
  const etcd = await task.etcd();
  const { header } = await etcd.call('/v3/lease/timetolive', { ID: id });
  if (format === 'json') out.line(flatJson(header, [`"ID":${id}`, `"TTL":${ttl}`]));
  else printIdAndTtl(task, header, id, ttl);
}
