import {
  type ClusterOptions,
  type Clusters,
  EtcdError,
  type NamedCluster,
} from '../../client/index.ts';
import { intIn, oneOf, textValue } from '../../node/common/flag_values.ts';
import { nameProblem } from '../../shared/api/clusters/definition.ts';
import { type CommandLine, Wanted } from '../../shared/lib/command.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { noLosses } from '../../shared/records/ended_leases.ts';
import { printLosses } from '../client/changes.ts';
import { counted } from '../client/go_text.ts';
import type { ClientCommand, Commands } from '../command.ts';
import { badArguments, Failure } from '../failure.ts';
import { FORMATS, OPERATOR_TOKEN_FLAG } from '../global_flags.ts';
import { DeploymentClient } from '../snapshot/deployment_client.ts';
import type { ClientFlag } from '../spelling.ts';
import type { Target } from '../target.ts';
import type { Task } from '../task.ts';
import { isConfirmed } from '../terminal.ts';

const SHARED: readonly ClientFlag[] = [
  OPERATOR_TOKEN_FLAG,
  { flag: 'json', meaning: 'Print JSON, with a line for each cluster' },
  {
    flag: 'command-timeout',
    value: '<duration>',
    meaning: 'How long a request may take',
    fallback: '10s',
  },
];

const LIMITS: readonly ClientFlag[] = [
  { flag: 'bytes', value: '<count>', meaning: 'Quota of the data' },
  { flag: 'requests-per-second', value: '<count>', meaning: 'Further requests are rejected' },
  { flag: 'watchers', value: '<count>', meaning: 'Watches at the same time' },
];

const MEMBER_COUNTS = ['1', '3', '5', '7'];

interface Action extends Pick<ClientCommand, 'about' | 'flags' | 'examples'> {
  /** The names of the arguments. */
  readonly names: readonly string[];
  readonly isReading?: true;
  /** Reads the flags. @returns the requests, which return a cluster to print */
  readonly read: (
    task: Task,
    name: string,
    second: string,
  ) => (clusters: Clusters, target: Target) => Promise<NamedCluster | void>;
}

export const commands: Commands = {
  'cluster list': commandOf({
    about: 'Lists the named clusters of a deployment.',
    names: [],
    flags: [{ flag: 'prefix', value: '<text>', meaning: 'Only names that begin with it' }],
    examples: ['cluster list --prefix room-'],
    isReading: true,
    read: (task) => (clusters) => list(task, clusters),
  }),
  'cluster describe': commandOf({
    about: 'Describes a named cluster.',
    names: ['<name>'],
    examples: ['cluster describe room-42'],
    isReading: true,
    read: (_, name) => (clusters) => clusters.describe(name),
  }),
  'cluster create': commandOf({
    about: 'Creates a named cluster.',
    names: ['<name>'],
    flags: [
      { flag: 'members', value: '<count>', meaning: `${MEMBER_COUNTS.join(', ')} members` },
      {
        flag: 'locations',
        value: '<place,…>',
        meaning: 'A location for each member, instead of their number',
      },
      { flag: 'jurisdiction', value: '<name>', meaning: 'Where the data has to stay, such as eu' },
      ...LIMITS,
    ],
    examples: ['cluster create room-42 --locations weur,enam,wnam --bytes 10000000'],
    read: ({ line }, name) => {
      const options = optionsOf(line);
      return (clusters) => clusters.create(name, options);
    },
  }),
  'cluster copy': commandOf({
    about: 'Creates a named cluster with the keys of another one.',
    names: ['<name>', '<new name>'],
    flags: [{ flag: 'revision', value: '<number>', meaning: 'The keys as of this revision' }],
    examples: ['cluster copy room-42 room-43 --revision 17'],
    read: ({ line }, name, to) => {
      const revision = line.optional('revision', (text) => intIn(text, 1, Number.MAX_SAFE_INTEGER));
      return (clusters) => clusters.copy(name, to, { revision: revision ?? 0 });
    },
  }),
  'cluster delete': commandOf({
    about: 'Deletes a named cluster and its data. Its backups stay by default.',
    names: ['<name>'],
    flags: [
      { flag: 'with-backups', meaning: 'Also delete its backups, even if it is already deleted' },
      { flag: 'yes', short: 'y', meaning: 'Do not ask' },
    ],
    examples: ['cluster delete room-42 --yes', 'cluster delete _rehearsal --with-backups'],
    read: (task, name) => (clusters, target) =>
      task.line.isOn('with-backups')
        ? removeWithBackups(task, clusters, name, target)
        : remove(task, clusters, name),
  }),
  'cluster limits': commandOf({
    about: 'Changes the limits of a named cluster. The value none removes a limit.',
    names: ['<name>'],
    flags: LIMITS,
    examples: ['cluster limits room-42 --bytes 20000000 --watchers none'],
    read: ({ line }, name) => {
      const limits = readLimits(line, (text) => (text === 'none' ? null : count(text)));
      if (Object.keys(limits).length === 0) line.refuse('there is no limit to change');
      return (clusters) => clusters.changeLimits(name, limits);
    },
  }),
};

function commandOf({ names, flags = [], isReading, read, ...described }: Action): ClientCommand {
  return {
    ...described,
    usage: [...names, '[flags]'].join(' '),
    flags: [...flags, ...SHARED],
    formats: FORMATS,
    notes: [
      'Instead of the token, a user of the deployment may log in: see docs/reference/clusters.md.',
    ],
    run: async (task) => {
      const [name = '', second = ''] = task.args;
      const request = read(task, name, second);
      task.check(...names);
      const target = await task.asOperator();
      if (!isReading) {
        target.checkWritable();
        target.announce(task.args.at(-1));
      }
      try {
        const cluster = await request((await target.etcd()).clusters, target);
        if (cluster) task.out.line(isJson(task) ? jsonOf(cluster) : descriptionOf(cluster));
        if (cluster) printLosses(task.err, { ...noLosses(), ...cluster.inexact });
      } catch (error) {
        if (!(error instanceof EtcdError) || error.httpStatus !== 404) throw error;
        throw new Failure(`${target.endpoints} has no named clusters: set EDGETCD_CLUSTERS there`);
      }
    },
  };
}

function isJson({ line, format }: Task): boolean {
  return line.isOn('json') || format === 'json';
}

function optionsOf(line: CommandLine): ClusterOptions {
  const members = line.optional('members', (text) => Number(oneOf(text, MEMBER_COUNTS)));
  const locations = line.optional('locations', (text) => text.split(','));
  const jurisdiction = line.optional('jurisdiction', textValue);
  if (members !== null && locations !== null) {
    line.refuse('--members and --locations exclude each other: each location is that of a member');
  }
  return {
    ...(members !== null && { members: members as 1 | 3 | 5 | 7 }),
    ...(locations !== null && { locations }),
    ...(jurisdiction !== null && { jurisdiction }),
    limits: readLimits(line, count),
  };
}

function readLimits<T>(
  line: CommandLine,
  read: (text: string) => T,
): { bytes?: T; requestsPerSecond?: T; watchers?: T } {
  const given = { bytes: 'bytes', requestsPerSecond: 'requests-per-second', watchers: 'watchers' };
  const limits = Object.entries(given).filter(([, flag]) => line.has(flag));
  return Object.fromEntries(limits.map(([limit, flag]) => [limit, line.optional(flag, read)]));
}

function count(text: string): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value > 0 && Number.isSafeInteger(value)) return value;
  throw new Wanted('a whole number above 0');
}

/** @throws Failure unless the user agrees */
async function confirmDeletion(task: Task, what: string): Promise<void> {
  if (task.line.isOn('yes')) return;
  if (!task.input.isTTY) {
    throw new Failure(`nothing was deleted: add --yes to delete ${what} without a question`);
  }
  if (!(await isConfirmed(task, `Delete ${what}?`))) throw new Failure('nothing was deleted');
}

async function remove(task: Task, clusters: Clusters, name: string): Promise<void> {
  await confirmDeletion(task, `the cluster ${name} and its data`);
  await clusters.delete(name);
  if (!isJson(task)) task.out.line(`${name} is deleted`);
}

async function removeWithBackups(task: Task, clusters: Clusters, name: string, target: Target) {
  const { deploymentUrls, access, fetch } = target;
  const problem = nameProblem(name);
  if (problem !== null) throw badArguments(problem);
  if (!access.token) throw badArguments('--with-backups needs the secret EDGETCD_OPERATOR_TOKEN');
  const client = new DeploymentClient(deploymentUrls, access.token, fetch).named(name);
  const found = await client.deleteBackups({ isDryRun: true });
  const amount = counted(found.backups, 'backup');
  await confirmDeletion(
    task,
    found.exists
      ? `the cluster ${name}, its data and ${amount}`
      : `${amount} of the deleted cluster ${name}`,
  );
  if (found.exists) await clusters.delete(name);
  const { backups, ofOthers } = await client.deleteBackups().catch((error: unknown) => {
    const state = `${name} is deleted, but backups may remain, so repeat the command`;
    throw new Failure(`${state}: ${messageOf(error)}`);
  });
  if (!isJson(task)) task.out.line(`${name} is deleted, with ${counted(backups, 'backup')}`);
  if (ofOthers === 0) return;
  const kept = `${counted(ofOthers, 'backup')} of that name from another Worker, or without an owner`;
  task.err.line(`the bucket keeps ${kept}`);
}

/** The columns of a list. The name is last, because only its length has no bound here. */
const COLUMNS = ['size', 'members', 'last used', '$ so far', 'name'];
const WIDTHS = [9, 7, 16, 8];

/** Prints each page when it arrives, because a deployment can have very many clusters. */
async function list(task: Task, clusters: Clusters): Promise<void> {
  const { out } = task;
  let listed = 0;
  for await (const cluster of clusters.list({ prefix: task.text('prefix') ?? '' })) {
    if (listed++ === 0 && !isJson(task)) out.line(rowOf(COLUMNS));
    out.line(isJson(task) ? jsonOf(cluster) : rowOf(cellsOf(cluster)));
    out.flush();
  }
  if (listed === 0 && !isJson(task)) out.line('there are no clusters');
}

function rowOf(cells: readonly string[]): string {
  return cells.map((cell, i) => cell.padStart(WIDTHS[i] ?? 0)).join('  ');
}

function cellsOf(cluster: NamedCluster): string[] {
  const { bytes, members, lastUsed, monthDollars } = cluster;
  const used = lastUsed === null ? 'never' : lastUsed.slice(0, 16).replace('T', ' ');
  return [sizeOf(bytes), String(members.length), used, monthDollars.toFixed(4), titleOf(cluster)];
}

/** The name, and why the figures beside it are not the whole truth. */
function titleOf({ name, incomplete, unreachable }: NamedCluster): string {
  const copy = incomplete ? ' (an incomplete copy)' : '';
  return name + copy + (unreachable ? ` (no figures from ${unreachable.join(', ')})` : '');
}

function sizeOf(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${(bytes / 1000 ** power).toFixed(power === 0 ? 0 : 1)} ${units[power]}`;
}

function descriptionOf(cluster: NamedCluster): string {
  const { created, lastUsed, bytes, members, jurisdiction, monthDollars } = cluster;
  const places = members.map((each) =>
    each.location === null ? each.name : `${each.name} (${each.location})`,
  );
  const lines = {
    name: titleOf(cluster),
    created,
    'last used': lastUsed ?? 'never',
    size: sizeOf(bytes),
    members: places.join(', '),
    jurisdiction: jurisdiction ?? 'none',
    limits: limitsOf(cluster) || 'those of the deployment',
    cost: `$${monthDollars.toFixed(4)} in this month so far`,
  };
  return Object.entries(lines)
    .map(([title, text]) => `${title.padEnd(12)}  ${text}`)
    .join('\n');
}

function limitsOf({ limits }: NamedCluster): string {
  const { bytes, requestsPerSecond, watchers } = limits;
  const texts = [
    bytes === undefined ? [] : sizeOf(bytes),
    requestsPerSecond === undefined ? [] : `${requestsPerSecond} requests per second`,
    watchers === undefined ? [] : `${watchers} watches`,
  ];
  return texts.flat().join(', ');
}

/** In the format of `/clusters`. */
function jsonOf({ lastUsed, monthDollars, limits, ...cluster }: NamedCluster): string {
  const { requestsPerSecond, ...others } = limits;
  return JSON.stringify({
    ...cluster,
    last_used: lastUsed,
    limits: { ...others, requests_per_second: requestsPerSecond },
    month_dollars: monthDollars,
  });
}
