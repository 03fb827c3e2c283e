import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { startEtcd } from '../../bench/etcd.ts';
import { leaderFirst, type System } from '../../bench/system.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { caughtUp } from './client.ts';
import { freeFirstPort, type RunningCluster, Workshop } from './cluster.ts';
import { Etcdctl, hasEtcd, hasEtcdctl, type Ran } from './etcdctl.ts';

/** Whether both etcd and etcdctl are installed. */
export const hasPair = hasEtcd && hasEtcdctl;

/**
 * Runs Debian's etcdctl against one of our clusters and one of etcd. The output must be the same.
 */
export class EtcdctlPair {
  readonly cluster: RunningCluster;
  readonly etcd: System;
  readonly ours: Etcdctl;
  readonly theirs: Etcdctl;
  readonly #workshop: Workshop;

  private constructor(
    workshop: Workshop,
    cluster: RunningCluster,
    etcd: System,
    urls: readonly string[],
  ) {
    this.#workshop = workshop;
    this.cluster = cluster;
    this.etcd = etcd;
    this.ours = new Etcdctl(urls);
    this.theirs = new Etcdctl(etcd.members.map(({ url }) => url));
  }

  static async start(): Promise<EtcdctlPair> {
    const workshop = new Workshop();
    const { signal } = new AbortController();
    try {
      const dataDir = workshop.dataDir();
      const cluster = await workshop.launch({ dataDir, port: await freeFirstPort() });
      const members = cluster.endpoints.map((url, i) => ({ name: `m${i + 1}`, url, pid: null }));
      const urls = (await leaderFirst(members, signal)).map(({ url }) => url);
      return new EtcdctlPair(workshop, cluster, await startEtcd(signal), urls);
    } catch (error) {
      await workshop.clear();
      throw error;
    }
  }

  async stop(): Promise<void> {
    await this.etcd.stop();
    await this.#workshop.clear();
  }

  /** The endpoints of all six members. */
  get urls(): readonly string[] {
    return [...this.etcd.members.map(({ url }) => url), ...this.cluster.endpoints];
  }

  /**
   * Waits until all six members have applied all earlier writes, because some commands show local
   * state.
   */
  caughtUp(): Promise<void> {
    return caughtUp(this.urls);
  }

  /** A directory that is removed with the pair. */
  directory(): string {
    return this.#workshop.dataDir();
  }

  get both(): readonly [Etcdctl, Etcdctl] {
    return [this.theirs, this.ours];
  }

  /** The output of both clusters is the same. @returns our output */
  async same(args: readonly string[], input = ''): Promise<string> {
    return this.alike(args, args, input);
  }

  /** The output is the same for two commands with different ids. @returns our output */
  async alike(theirs: readonly string[], ours: readonly string[], input = ''): Promise<string> {
    const asked = [settled(this.theirs, theirs, input), settled(this.ours, ours, input)];
    const [expected, found] = (await Promise.all(asked)).map((ran) => must(ran, 'there are two'));
    const wanted = must(expected, 'etcd has answered');
    const given = must(found, 'ours has answered');
    const lines = (text: string) => plain(text).split('\n').sort();
    expect(lines(given.output), `etcdctl ${ours.join(' ')}`).toEqual(lines(wanted.output));
    expect(given.code).toBe(wanted.code);
    const message = (text: string) => plain(/^Error: .*$/m.exec(text)?.[0] ?? '');
    expect(message(given.errors)).toBe(message(wanted.errors));
    return given.output;
  }
}

/**
 * The final output of etcdctl. The leader rejects a membership change until it has been in contact
 * with the other members for a while: in etcd for five seconds, and again after each interruption.
 */
async function settled(etcdctl: Etcdctl, args: readonly string[], input: string): Promise<Ran> {
  const lastMs = performance.now() + UNHEALTHY_MS_MAX;
  for (;;) {
    const ran = await etcdctl.run(args, input);
    const isRefused = /etcdserver: unhealthy cluster/.test(ran.errors);
    if (!isRefused || performance.now() > lastMs) return ran;
    await sleep(500);
  }
}

const UNHEALTHY_MS_MAX = 30_000;

const DIFFERENCES: readonly (readonly [pattern: RegExp, instead: string])[] = [
  [/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME'],
  [/"ts":[^,]*,/g, ''],
  [/(http:\/\/)?127\.0\.0\.1:\d+/g, 'URL'],
  [/"(cluster_id|member_id|raft_term|ID|leader|term|lease)":\d+/gi, '"$1":N'],
  [/"(raftIndex|raftAppliedIndex|raftTerm|dbSize|dbSizeInUse|hash)":\d+/g, '"$1":N'],
  [/"(totalSize|memberID|id)":\d+/g, '"$1":N'],
  [/"(ClusterID|MemberID|RaftTerm|RaftIndex|RaftAppliedIndex)" : \d+/g, '"$1" : N'],
  [/"(ID|Leader|DBSize|DBSizeInUse|Hash|Size|LeaseID)" : \d+/g, '"$1" : N'],
  [/"took":"[^"]*"/gi, '"took"'],
  // etcd 3.4 lacks these fields of a status.
  [/,"storageVersion":"[^"]*","dbSizeQuota":\d+,"downgradeInfo":\{\}/g, ''],
  [/(3\.4\.23|3\.7\.1)/g, 'VERSION'],
  [/\b\d+(\.\d+)? [kM]B\b/g, 'SIZE'],
  [/\b[0-9a-f]{12,16}\b/g, 'ID'],
  // Go drops the zeros at the end of a fraction, so that a time can be a whole number.
  [/\b(\d+\.\d+s|\d+(\.\d+)?(ms|µs))\b/g, 'TOOK'],
  [/\b[me][123]\b/g, 'NAME'],
  [/remaining\(\d+s\)/g, 'remaining'],
  [/[ -]+/g, ' '],
  // The term, the index and the applied index of a status; then a hash.
  [/((true|false),? \|?) ?\d+(,? \|?) ?\d+(,? \|?) ?\d+(,? ?\|? ?)/g, '$1$3$4$5'],
  [/URL(,? \|?) ?\d+\b/g, 'URL$1 HASH'],
  [/ +$/gm, ''],
];

/** Removes ids, times, sizes, addresses and versions, and the column widths that depend on them. */
export function plain(text: string): string {
  return DIFFERENCES.reduce((rest, [pattern, instead]) => rest.replace(pattern, instead), text)
    .replace(/(?<=ETCD_INITIAL_CLUSTER=")[^"]*/, (list) => sorted(list, /[^,]+/g))
    .replace(/\{"ID":N[^}]*\}(,\{"ID":N[^}]*\})+/g, (list) => sorted(list, /\{[^}]*\}/g))
    .trim();
}

/** Sorts a list of members, whose order depends on their ids. */
function sorted(list: string, items: RegExp): string {
  return (list.match(items) ?? []).sort().join(',');
}
