import { must } from '../shared/lib/assert.ts';
import type { ClientCommand, LocalCommand } from './command.ts';

/**
 * The kinds of commands, with their headings in the help text. The kind decides the exit codes:
 * etcd's for the first two, etcdctl's for the others.
 */
export const KINDS = {
  local: 'To run clusters',
  operator: 'To operate a deployment, on this machine or at --endpoints',
  etcdctl: 'To use a cluster as with etcdctl',
  extra: 'To use a cluster beyond etcdctl',
} as const;

export type Kind = keyof typeof KINDS;

type Load = () => Promise<{
  readonly commands: Readonly<Record<string, ClientCommand | LocalCommand>>;
}>;

/** A command in the help text, and the module that has it. */
export interface Listed {
  readonly kind: Kind;
  readonly summary: string;
  readonly load: Load;
  /** The command runs members or wrangler, which need a current Node: see toolchain.mjs. */
  readonly needsNode?: 'own' | 'tools';
  /** Of a command with several forms: any of these flags on the command line selects this one. */
  readonly selectedBy?: readonly string[];
}

type Row = readonly [summary: string, load: Load, more?: Pick<Listed, 'needsNode' | 'selectedBy'>];

const starts = () => import('./local/start_commands.ts');
const wrangler = () => import('./local/wrangler_commands.ts');
const clusters = () => import('./admin/cluster_commands.ts');
const keys = () => import('./client/key_commands.ts');
const reversions = () => import('./client/undo_commands.ts');
const history = () => import('./client/history_commands.ts');
const logins = () => import('./client/login_commands.ts');
const leases = () => import('./client/lease_commands.ts');
const locks = () => import('./client/lock_commands.ts');
const members = () => import('./admin/member_commands.ts');
const endpoints = () => import('./admin/endpoint_commands.ts');
const users = () => import('./admin/user_commands.ts');
const roles = () => import('./admin/role_commands.ts');
const maintenance = () => import('./admin/maintenance_commands.ts');
const readLeases = () => import('./admin/read_lease_commands.ts');
const snapshots = () => import('./admin/snapshot_commands.ts');

const CURRENT_NODE = { needsNode: 'own' } as const;
const WRANGLER_NODE = { needsNode: 'tools' } as const;

const TABLE: Readonly<Record<Kind, Readonly<Record<string, Row>>>> = {
  local: {
    start: ['run a cluster on this machine', starts, CURRENT_NODE],
    'start member': ['run a new member of a running cluster', starts, CURRENT_NODE],
    member: ['run one member of a cluster', starts, CURRENT_NODE],
    init: ['add edgetcd to a project', () => import('./local/init_command.ts')],
    dev: ['run a deployment on this machine', wrangler, WRANGLER_NODE],
    deploy: ['deploy to Cloudflare', wrangler, WRANGLER_NODE],
    wrangler: ['run another command of wrangler', wrangler, WRANGLER_NODE],
    proxy: ['forward requests to a cluster', () => import('./local/proxy_command.ts')],
    'grpc-proxy': ['serve gRPC for a deployment', () => import('./local/grpc_proxy_command.ts')],
    restore: [
      'create a cluster from a snapshot',
      () => import('./local/restore_command.ts'),
      CURRENT_NODE,
    ],
  },
  operator: {
    snapshot: ['save the state of a cluster, or of a data directory', snapshots],
    'restore --in-place': [
      'replace the data of a running cluster',
      () => import('./admin/in_place_command.ts'),
      { selectedBy: ['in-place', 'endpoints', 'endpoint', 'backup', 'all', 'cancel'] },
    ],
    backups: ['list the backups of a cluster', () => import('./admin/backups_command.ts')],
    move: ['move the voters to a location', () => import('./admin/move_command.ts')],
    'kv copy': ['copy a namespace of Workers KV, or back', () => import('./kv/copy_command.ts')],
    'cluster list': ['list named clusters', clusters],
    'cluster describe': ['describe a named cluster', clusters],
    'cluster create': ['create a named cluster', clusters],
    'cluster copy': ['copy a named cluster', clusters],
    'cluster delete': ['delete a named cluster', clusters],
    'cluster limits': ['change the limits of a named cluster', clusters],
  },
  etcdctl: {
    get: ['read keys', keys],
    put: ['write a key', keys],
    del: ['delete keys', () => import('./client/delete_command.ts')],
    txn: ['run a transaction', keys],
    watch: ['show changes as they happen', () => import('./client/watch_command.ts')],
    compaction: ['discard history', keys],
    'lease grant': ['create a lease', leases],
    'lease revoke': ['end a lease', leases],
    'lease timetolive': ['show how long a lease lasts', leases],
    'lease list': ['list leases', leases],
    'lease keep-alive': ['renew a lease', leases],
    lock: ['hold a lock, alone or for a command', locks],
    elect: ['take part in an election, or observe it', locks],
    'member list': ['list members', members],
    'member add': ['add a member', members],
    'member remove': ['remove a member', members],
    'member update': ['change the URL of a member', members],
    'member promote': ['make a learner a voter', members],
    'endpoint health': ['check whether members can write', endpoints],
    'endpoint status': ['show the state of members', endpoints],
    'endpoint hashkv': ['compare the data of members', endpoints],
    'alarm list': ['list alarms', maintenance],
    'alarm disarm': ['end alarms', maintenance],
    'read-lease add': ['allow read leases for prefixes', readLeases],
    'read-lease remove': ['end the read leases of prefixes', readLeases],
    'read-lease list': ['list the prefixes with read leases', readLeases],
    'downgrade validate': ['check whether a downgrade may begin', maintenance],
    'downgrade enable': ['prepare for the previous release', maintenance],
    'downgrade cancel': ['end a downgrade', maintenance],
    'move-leader': ['choose another leader', maintenance],
    defrag: ['return unused space', endpoints],
    'user add': ['create a user', users],
    'user delete': ['delete a user', users],
    'user get': ['show the roles of a user', users],
    'user list': ['list users', users],
    'user passwd': ['change a password', users],
    'user grant-role': ['give a role to a user', users],
    'user revoke-role': ['take a role from a user', users],
    'role add': ['create a role', roles],
    'role delete': ['delete a role', roles],
    'role get': ['show what a role allows', roles],
    'role list': ['list roles', roles],
    'role grant-permission': ['allow keys to a role', roles],
    'role revoke-permission': ['forbid keys to a role', roles],
    'auth enable': ['require users to log in', users],
    'auth disable': ['let everybody do everything', users],
    'auth status': ['show whether users must log in', users],
    'snapshot save': ['save a snapshot in the format of edgetcd', snapshots],
    'snapshot status': ['describe a snapshot', snapshots],
    'snapshot restore': [
      'make the data directory of a member',
      () => import('./admin/snapshot_restore_command.ts'),
    ],
    'check perf': ['measure a cluster', () => import('./client/check_command.ts')],
    'make-mirror': ['copy keys to another cluster', () => import('./client/mirror_command.ts')],
    version: ['print the version', maintenance],
  },
  extra: {
    ls: ['list keys by folders', () => import('./client/folder_command.ts')],
    incr: ['add to a counter', keys],
    edit: ['change a value in an editor', () => import('./client/edit_command.ts')],
    log: ['list past changes', history],
    diff: ['compare two revisions', history],
    'restore --rev': ['return keys to a revision', reversions, { selectedBy: ['rev'] }],
    undo: ['take back the changes of a revision', reversions],
    export: ['print keys as lines of JSON', () => import('./client/export_command.ts')],
    import: ['write the keys of a file', () => import('./client/import_command.ts')],
    login: ['save a profile, or switch to one', logins],
    logout: ['delete a profile', logins],
    profiles: ['list profiles', logins],
    doctor: ['check a cluster', () => import('./doctor/doctor_command.ts')],
    console: ['open a cluster in a browser', () => import('./client/console_command.ts')],
    cost: ['show what a deployment costs', () => import('./client/cost_command.ts')],
    completion: ['help your shell', () => import('./client/completion_command.ts')],
  },
};

/**
 * All commands of the program, by their names, for one runner and one help text. A module is loaded
 * only when its command runs, so that commands start quickly. Those in local/ run something on this
 * machine, and read their flags as etcd does. Those in client/ read them as etcdctl does, and get
 * endpoints, login and TLS from target.ts.
 */
export const COMMANDS: ReadonlyMap<string, Listed> = new Map(
  (Object.keys(TABLE) as Kind[]).flatMap((kind) =>
    Object.entries(TABLE[kind]).map(([name, [summary, load, more]]): [string, Listed] => [
      name,
      { kind, summary, load, ...more },
    ]),
  ),
);

/** The words of a name, without the flag that selects a form. */
export function wordsOf(name: string): string[] {
  return name.split(' ').filter((word) => /^\w/.test(word));
}

/** The commands of a group such as `lease`; all commands for ''. */
export function commandsBelow(group: string): [name: string, listed: Listed][] {
  return [...COMMANDS].filter(([name]) => {
    const [first, second] = wordsOf(name);
    return group === '' || (first === group && second !== undefined);
  });
}

/** The commands of the quick start and of the emergencies, which the short help lists. */
export const FIRST_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  'To begin': ['init', 'dev', 'deploy', 'login', 'console'],
  'To use keys': ['get', 'put', 'del', 'ls'],
  'When something goes wrong': ['doctor', 'log', 'undo', 'backups', 'restore --in-place'],
};

export async function loadCommand(name: string): Promise<ClientCommand | LocalCommand> {
  const module = await COMMANDS.get(name)?.load();
  return must(module?.commands[name], `the module of ${name} has this command`);
}
