import type { messages } from '../../client/index.ts';
import { isError } from '../../shared/api/errors/classify.ts';
import { ERRORS, type ErrorName } from '../../shared/api/errors/error.ts';
import { isMessage, printHeader, printMessage } from '../client/print.ts';
import type { Commands } from '../command.ts';
import { badArguments } from '../failure.ts';
import { FORMATS as ALL_FORMATS } from '../global_flags.ts';
import type { ClientFlag } from '../spelling.ts';
import type { Task } from '../task.ts';
import { readLine, readSecret } from '../terminal.ts';
import { printRole } from './role_text.ts';

const FORMATS = ['simple', 'json', 'fields', 'protobuf'] as const;

const INTERACTIVE: ClientFlag = {
  flag: 'interactive',
  meaning: 'Ask for the password; =false: read it from the standard input',
};

export const commands: Commands = {
  'user add': {
    about: 'Creates a user.',
    usage: '<name[:password]> [flags]',
    formats: FORMATS,
    flags: [
      INTERACTIVE,
      { flag: 'new-user-password', value: '<text>', meaning: 'The password' },
      { flag: 'no-password', meaning: 'The user logs in by a certificate or a token' },
    ],
    examples: ['user add ann', 'user add robot --no-password'],
    run: add,
  },
  'user delete': {
    about: 'Deletes a user.',
    usage: '<name> [flags]',
    formats: FORMATS,
    examples: ['user delete ann'],
    run: (task) => {
      const [name = ''] = named(task, 1, 'user delete command requires user name as its argument');
      return call(task, '/v3/auth/user/delete', { name }, `User ${name} deleted`);
    },
  },
  'user get': {
    about: 'Shows the roles of a user.',
    usage: '<name> [flags]',
    formats: ['simple', 'json', 'protobuf'],
    flags: [{ flag: 'detail', meaning: 'With the permissions of the roles' }],
    examples: ['user get ann --detail'],
    run: get,
  },
  'user list': {
    about: 'Lists all users.',
    usage: '[flags]',
    formats: ['simple', 'json', 'protobuf'],
    examples: ['user list'],
    run: list,
  },
  'user passwd': {
    about: 'Changes the password of a user.',
    usage: '<name> [flags]',
    formats: FORMATS,
    flags: [INTERACTIVE],
    examples: ['user passwd ann'],
    run: changePassword,
  },
  'user grant-role': {
    about: 'Gives a role to a user.',
    usage: '<user> <role> [flags]',
    formats: FORMATS,
    examples: ['user grant-role ann reader'],
    run: (task) => {
      const text = 'user grant command requires user name and role name as its argument';
      const [user = '', role = ''] = named(task, 2, text);
      const done = `Role ${role} is granted to user ${user}`;
      return call(task, '/v3/auth/user/grant', { user, role }, done);
    },
  },
  'user revoke-role': {
    about: 'Takes a role from a user.',
    usage: '<user> <role> [flags]',
    formats: FORMATS,
    examples: ['user revoke-role ann reader'],
    run: (task) => {
      const text = 'user revoke-role requires user name and role name as its argument';
      const [name = '', role = ''] = named(task, 2, text);
      const done = `Role ${role} is revoked from user ${name}`;
      return call(task, '/v3/auth/user/revoke', { name, role }, done);
    },
  },
  'auth enable': {
    about: 'Requires users to log in. There must be a user root, who gets the role root.',
    usage: '[flags]',
    formats: ALL_FORMATS,
    examples: ['auth enable'],
    run: enable,
  },
  'auth disable': {
    about: 'Lets everybody do everything.',
    usage: '[flags]',
    formats: ALL_FORMATS,
    examples: ['auth disable --user root'],
    run: async (task) => {
      named(task, 0, 'auth disable command does not accept any arguments');
      await (await task.etcd()).call('/v3/auth/disable', {});
      // Text in every format, as with etcdctl.
      task.out.line('Authentication Disabled');
    },
  },
  'auth status': {
    about: 'Shows whether users must log in.',
    usage: '[flags]',
    formats: ['simple', 'json', 'protobuf'],
    examples: ['auth status'],
    run: status,
  },
};

/** The arguments, if there are as many as wanted. @throws Failure */
function named({ args }: Task, count: number, text: string): readonly string[] {
  if (args.length !== count) throw badArguments(text);
  return args;
}

/** Paths whose responses have only a header. */
type Path = Extract<keyof messages.UnaryMethods, `/v3/auth/${string}`>;

async function call<P extends Path>(
  task: Task,
  path: P,
  request: Partial<messages.UnaryMethods[P]['request']>,
  done: string,
): Promise<void> {
  const etcd = await task.etcd();
  const { header } = await etcd.call(path, request as Parameters<typeof etcd.call<P>>[1]);
  const { out, format } = task;
  if (format === 'fields') printHeader(out, header);
  // All these responses have only a header.
  else if (isMessage(task)) printMessage(task, 'AuthUserAddResponse', { header });
  else out.line(done);
}

/** Like etcdctl, it creates and grants the role root if the user root lacks it. */
async function enable(task: Task): Promise<void> {
  named(task, 0, 'auth enable command does not accept any arguments');
  const etcd = await task.etcd();
  const unless = (name: ErrorName) => (error: Error) => {
    if (!isError(error, ERRORS[name])) throw error;
  };
  if (!(await etcd.call('/v3/auth/enable', {}).catch(unless('rootRoleNotGranted')))) {
    await etcd.call('/v3/auth/role/add', { name: 'root' }).catch(unless('roleExists'));
    await etcd.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await etcd.call('/v3/auth/enable', {});
  }
  task.out.line('Authentication Enabled');
}

async function add(task: Task): Promise<void> {
  const [given = ''] = named(task, 1, 'user add command requires user name as its argument');
  const { line } = task;
  const password = task.text('new-user-password');
  const noPassword = line.isOn('no-password');
  const colon = password === null && !noPassword ? given.indexOf(':') : -1;
  const name = colon < 0 ? given : given.slice(0, colon);
  if (name === '') throw badArguments('empty user name is not allowed');
  const request = noPassword
    ? { name, options: { noPassword } }
    : {
        name,
        password: password ?? (colon < 0 ? await newPassword(task, name) : given.slice(colon + 1)),
      };
  return call(task, '/v3/auth/user/add', request, `User ${name} created`);
}

async function newPassword(task: Task, name: string): Promise<string> {
  if (task.text('interactive') === 'false') return readLine(task);
  const first = await readSecret(task, `Password of ${name}: `);
  const second = await readSecret(task, `Type password of ${name} again for confirmation: `);
  if (first !== second) throw badArguments('given passwords are different');
  if (first === '') throw badArguments('empty password');
  return first;
}

async function changePassword(task: Task): Promise<void> {
  const [name = ''] = named(task, 1, 'user passwd command requires user name as its argument');
  const password = await newPassword(task, name);
  return call(task, '/v3/auth/user/changepw', { name, password }, 'Password updated');
}

async function get(task: Task): Promise<void> {
  const [name = ''] = named(task, 1, 'user get command requires user name as its argument');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/auth/user/get', { name });
  const { out, line } = task;
  if (isMessage(task)) {
    printMessage(task, 'AuthUserGetResponse', response);
  } else if (line.isOn('detail')) {
    out.line(`User: ${name}`);
    for (const role of response.roles) {
      out.line('');
      printRole(out, role, (await etcd.call('/v3/auth/role/get', { role })).perm);
    }
  } else {
    out.line(`User: ${name}\nRoles:${response.roles.map((role) => ` ${role}`).join('')}`);
  }
}

async function list(task: Task): Promise<void> {
  named(task, 0, 'user list command requires no arguments');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/auth/user/list', {});
  if (isMessage(task)) printMessage(task, 'AuthUserListResponse', response);
  else for (const user of response.users) task.out.line(user);
}

async function status(task: Task): Promise<void> {
  named(task, 0, 'auth status command does not accept any arguments');
  const etcd = await task.etcd();
  const response = await etcd.call('/v3/auth/status', {});
  const { out } = task;
  if (isMessage(task)) {
    printMessage(task, 'AuthStatusResponse', response);
  } else {
    out.line(`Authentication Status: ${response.enabled}`);
    out.line(`AuthRevision: ${response.authRevision}`);
  }
}
