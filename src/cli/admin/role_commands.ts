import type { messages } from '../../client/index.ts';
import { quoted } from '../client/go_text.ts';
import { selectedKeys } from '../client/key_requests.ts';
import { isMessage, printHeader, printMessage } from '../client/print.ts';
import type { Commands } from '../command.ts';
import { badArguments } from '../failure.ts';
import type { ClientFlag } from '../spelling.ts';
import type { Task } from '../task.ts';
import { isOpenEnd, printRole } from './role_text.ts';

const FORMATS = ['simple', 'json', 'fields', 'protobuf'] as const;

const KEYS: readonly ClientFlag[] = [
  { flag: 'prefix', meaning: 'All keys with the prefix' },
  { flag: 'from-key', meaning: 'All keys from this one on' },
];

export const commands: Commands = {
  'role add': {
    about: 'Creates a role.',
    usage: '<name> [flags]',
    formats: FORMATS,
    examples: ['role add reader'],
    run: async (task) => {
      const name = nameOf(task, 'add');
      const etcd = await task.etcd();
      const { header } = await etcd.call('/v3/auth/role/add', { name });
      printDone(task, header, [`Role ${name} created`]);
    },
  },
  'role delete': {
    about: 'Deletes a role.',
    usage: '<name> [flags]',
    formats: FORMATS,
    examples: ['role delete reader'],
    run: async (task) => {
      const role = nameOf(task, 'delete');
      const etcd = await task.etcd();
      const { header } = await etcd.call('/v3/auth/role/delete', { role });
      printDone(task, header, [`Role ${role} deleted`]);
    },
  },
  'role get': {
    about: 'Shows what a role allows.',
    usage: '<name> [flags]',
    formats: FORMATS,
    examples: ['role get reader'],
    run: get,
  },
  'role list': {
    about: 'Lists all roles.',
    usage: '[flags]',
    formats: FORMATS,
    examples: ['role list'],
    run: list,
  },
  'role grant-permission': {
    about: 'Allows keys to a role.',
    usage: '<role> <read|write|readwrite> <key> [range end] [flags]',
    formats: FORMATS,
    flags: KEYS,
    examples: ['role grant-permission reader read config/ --prefix'],
    run: grant,
  },
  'role revoke-permission': {
    about: 'Takes the permission for exactly these keys from a role.',
    usage: '<role> <key> [range end] [flags]',
    formats: FORMATS,
    flags: KEYS,
    examples: ['role revoke-permission reader config/ --prefix'],
    run: revoke,
  },
};

function nameOf({ args }: Task, command: string): string {
  const [name, ...more] = args;
  if (name !== undefined && more.length === 0) return name;
  throw badArguments(`role ${command} command requires role name as its argument`);
}

function printDone(
  task: Task,
  header: messages.ResponseHeader | undefined,
  done: readonly (string | Uint8Array)[],
): void {
  const { out, format } = task;
  if (format === 'fields') printHeader(out, header);
  else if (isMessage(task)) printMessage(task, 'AuthRoleAddResponse', { header });
  else out.line(...done);
}

async function get(task: Task): Promise<void> {
  const role = nameOf(task, 'get');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/auth/role/get', { role });
  const { out, format } = task;
  if (isMessage(task)) {
    printMessage(task, 'AuthRoleGetResponse', response);
  } else if (format === 'fields') {
    printHeader(out, response.header);
    for (const { permType, key, rangeEnd } of response.perm) {
      out.line(`"PermType" :  ${permType}`);
      out.line(`"Key" : ${quoted(key)}\n"RangeEnd" : ${quoted(rangeEnd)}`);
    }
  } else {
    printRole(out, role, response.perm);
  }
}

async function list(task: Task): Promise<void> {
  if (task.args.length > 0) throw badArguments('role list command requires no arguments');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/auth/role/list', {});
  const { out, format } = task;
  if (isMessage(task)) {
    printMessage(task, 'AuthRoleListResponse', response);
  } else if (format === 'fields') {
    printHeader(out, response.header);
    out.line(`"Roles" :${response.roles.map((role) => ` ${quoted(role)}`).join('')}`);
  } else {
    for (const role of response.roles) out.line(role);
  }
}

const KINDS: Readonly<Record<string, messages.PermissionType>> = {
  read: 'READ',
  write: 'WRITE',
  readwrite: 'READWRITE',
};

async function grant(task: Task): Promise<void> {
  const [name = '', kind = '', ...keys] = task.args;
  if (keys.length === 0 || keys.length > 2) {
    const wanted = 'requires role name, permission type, and key [endkey] as its argument';
    throw badArguments(`role grant command ${wanted}`);
  }
  const permType = Object.hasOwn(KINDS, kind.toLowerCase()) ? KINDS[kind.toLowerCase()] : undefined;
  if (permType === undefined) {
    throw badArguments(`invalid permission type: ${kind}; it must be read, write or readwrite`);
  }
  const perm = { permType, ...selectedKeys({ ...task, args: keys }) };
  const etcd = await task.etcd();
  const { header } = await etcd.call('/v3/auth/role/grant', { name, perm });
  printDone(task, header, [`Role ${name} updated`]);
}

async function revoke(task: Task): Promise<void> {
  const [role = '', ...keys] = task.args;
  if (keys.length === 0 || keys.length > 2) {
    const wanted = 'requires role name and key [endkey] as its argument';
    throw badArguments(`role revoke-permission command ${wanted}`);
  }
  const range = selectedKeys({ ...task, args: keys });
  const etcd = await task.etcd();
  const { header } = await etcd.call('/v3/auth/role/revoke', { role, ...range });
  const { key, rangeEnd } = range;
  const end = rangeEnd && (isOpenEnd(rangeEnd) ? ['<open ended>'] : [rangeEnd, ')']);
  const what = end === undefined ? ['key ', key] : ['range [', key, ', ', ...end];
  printDone(task, header, ['Permission of ', ...what, ` is revoked from role ${role}`]);
}
