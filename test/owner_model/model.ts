import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { must } from '../../src/shared/lib/assert.ts';
import { fakeBucket } from '../support/testing/bucket.ts';
import { type Product, type Typing, type Worker, World } from './world.ts';

/**
 * An owner with two projects types random commands of the manual, edits the settings, and pastes
 * what the commands have printed. Only the cluster that the owner means may change, and a command
 * that exits with 0 must have done its work. The projects are staging and production, with one
 * bucket, tenants, and a dev server that starts and stops.
 */

const STEPS = 14;
const DAY_MS = 24 * 3_600_000;
const TENANT = 'acme';
const LISTS = [
  '',
  'm1=do://m1',
  'm1=do://m1,m2=do://m2,m3=do://m3',
  'a=do://a',
  'a=do://a,m2=do://m2,b=do://b',
];

type Keys = Readonly<Record<string, string>>;

interface Cluster {
  readonly worker: Worker;
  readonly tenant: string | undefined;
  keys: Keys;
  /** By revision, for the backups. */
  readonly history: Map<number, Keys>;
  /** A restore makes the revisions of earlier `undo` commands meaningless. */
  restores: number;
}

interface Project {
  readonly folder: string;
  /** By the names of their profiles. */
  readonly workers: Readonly<Record<string, Worker>>;
  readonly local: Worker;
  current: string;
}

/** A command line's way to a cluster. Null: it names none, and must fail. */
interface Aim extends Typing {
  readonly flags: string;
  readonly cluster: Cluster | null;
  readonly isNamed: boolean;
}

interface Printed {
  readonly line: string;
  readonly cluster: Cluster;
  readonly folder: string | undefined;
  /** The keys afterwards; null if the command has no meaning any more. */
  readonly effect: () => Keys | null;
}

class Program {
  readonly log: string[] = [];
  /** After a fault the model takes the keys as they are, so that one does not hide the others. */
  readonly faults: string[] = [];
  readonly #world: World;
  readonly #clusters: Cluster[] = [];
  readonly #projects: Project[] = [];
  readonly #printed: Printed[] = [];
  /** Both projects use the same port. */
  #dev: { readonly project: Project; isReady: boolean } | null = null;
  #devUrl = '';
  #state: number;
  #count = 0;

  constructor(world: World, seed: number) {
    this.#world = world;
    this.#state = Math.imul(seed, 0x9e3779b1) | 1;
  }

  #pick<T>(choices: readonly T[]): T {
    for (const shift of [13, -17, 5])
      this.#state ^= shift > 0 ? this.#state << shift : this.#state >>> -shift;
    return choices[(this.#state >>> 8) % choices.length] as T;
  }

  #fault(text: string): void {
    this.faults.push(text);
    this.log.push(`FAULT ${text}`);
  }

  async begin(): Promise<void> {
    const world = this.#world;
    const [shared, own] = [fakeBucket(), fakeBucket()];
    const ETCD_INITIAL_CLUSTER = this.#pick([...LISTS.slice(0, 3), LISTS[1]]);
    const prod = await world.worker('shop', { ETCD_INITIAL_CLUSTER }, shared);
    const staging = await world.worker('staging', {}, shared);
    const workers = {
      shop: { staging, prod },
      blog: { prod: await world.worker('blog', {}, own) },
    };
    for (const [name, each] of Object.entries(workers)) {
      const local = await world.worker(`dev-of-${name}`);
      this.#projects.push({ folder: world.project(name), workers: each, local, current: '' });
      for (const worker of [...Object.values(each), local]) await this.#add(worker, undefined);
    }
    for (const worker of [prod, staging]) await this.#add(worker, TENANT);
    this.#devUrl = await world.serve(() => this.#dev?.project.local);
    for (const project of this.#pick([this.#projects, this.#projects.toReversed()])) {
      for (const name of Object.keys(project.workers)) await this.#logIn(project, name);
    }
    await world.clock.advance(DAY_MS);
  }

  async #add(worker: Worker, tenant: string | undefined): Promise<void> {
    const keys = { 'orders/0': `${worker.name} ${tenant}` };
    const { revision } = await worker.client(tenant).put('orders/0', keys['orders/0']);
    this.#clusters.push({
      worker,
      tenant,
      keys,
      history: new Map([[revision, keys]]),
      restores: 0,
    });
  }

  step(): Promise<unknown> {
    const [put, del, restore, paste] = [this.#put, this.#delete, this.#restore, this.#paste];
    const steps = [put, put, del, del, restore, restore, paste, paste, paste];
    return this.#pick([...steps, this.#edit, this.#switch, this.#toggleDev, this.#toggleDev]).call(
      this,
    );
  }

  /** Pastes all that is left. */
  async end(): Promise<void> {
    while (this.#printed.length > 0) await this.#paste();
  }

  async #logIn(project: Project, name: string): Promise<void> {
    this.log.push(`${project.folder}$ login --as ${name}`);
    const worker = must(project.workers[name], 'a Worker');
    const { code, text } = await this.#world.logIn(worker, name, { folder: project.folder });
    if (code !== 0) this.#fault(`login: it fails: ${text}`);
    project.current = name;
  }

  #switch(): Promise<void> {
    const project = this.#pick(this.#projects);
    return this.#logIn(project, this.#pick(Object.keys(project.workers)));
  }

  async #toggleDev(): Promise<void> {
    if (this.#dev?.isReady) {
      this.#world.stopDev();
      this.#dev = null;
      return void this.log.push('dev stops');
    }
    const project = this.#dev?.project ?? this.#pick(this.#projects);
    const isReady = this.#dev !== null || this.#pick([true, true, false]);
    const server = { url: `${this.#devUrl}/edgetcd`, token: project.local.secret };
    this.#world.announceDev(project.folder, isReady ? server : null);
    this.#dev = { project, isReady };
    this.log.push(`dev ${isReady ? 'is ready' : 'starts'} in ${project.folder}`);
  }

  /** Chooses a folder, and one of the ways to name a cluster. */
  #aim(): Aim {
    const project = this.#pick([...this.#projects, ...this.#projects.slice(0, 1)]);
    const [name, worker] = this.#pick(Object.entries(project.workers));
    const isDev = this.#dev?.project === project;
    const local = isDev && this.#dev?.isReady ? project.local : undefined;
    const current = project.workers[project.current];
    const secret = { EDGETCD_OPERATOR_TOKEN: worker.secret };
    type Way = [flags: string, variables: Keys, worker: Worker | undefined, isNamed: boolean];
    const bare: Way = ['', {}, isDev ? local : current, false];
    const [flags, variables, meant, isNamed] = this.#pick<Way>([
      ...[bare, bare, bare, bare, bare],
      [` --profile ${name}`, {}, worker, true],
      ['', { EDGETCD_PROFILE: name }, worker, true],
      [` --endpoints ${worker.url}/edgetcd`, secret, worker, true],
      [' --remote', {}, current, false],
      [' --local', {}, local, true],
      [this.#pick([' --cluster=', ' --profile=']), {}, undefined, true],
    ]);
    const hasTenant = this.#clusters.some((each) => each.worker === meant && each.tenant);
    const tenant = hasTenant ? this.#pick([TENANT, undefined]) : undefined;
    return {
      folder: this.#pick([project.folder, join(project.folder, 'src')]),
      flags: flags + (tenant ? ` --cluster ${tenant}` : ''),
      variables,
      cluster: this.#clusters.find((it) => it.worker === meant && it.tenant === tenant) ?? null,
      isNamed: isNamed || tenant !== undefined,
    };
  }

  #put(): Promise<unknown> {
    const aim = this.#aim();
    const key = `orders/${++this.#count}`;
    return this.#run('put', `put ${key} paid${aim.flags}`, aim, ({ keys }) => ({
      ...keys,
      [key]: 'paid',
    }));
  }

  async #delete(): Promise<void> {
    const aim = { ...this.#aim(), answer: 'y' as const };
    const { keys = {}, restores } = aim.cluster ?? {};
    const text = await this.#run('del', `del --prefix orders/${aim.flags}`, aim, () => ({}));
    this.#keep(text, aim, (cluster) =>
      cluster.restores === restores ? { ...keys, ...cluster.keys } : null,
    );
  }

  async #restore(): Promise<void> {
    const aim = { ...this.#aim(), answer: this.#pick(['y', 'y', 'y', 'n'] as const) };
    const { cluster } = aim;
    const source =
      this.#pick([cluster, cluster, cluster, this.#pick(this.#clusters)]) ??
      this.#pick(this.#clusters);
    const isOwn = source === cluster;
    const { backups } = await source.worker.backups(source.tenant);
    const name = isOwn && this.#pick([true, false]) ? 'latest' : this.#pick(backups)?.name;
    if (name === undefined) return;
    const before = cluster?.keys ?? {};
    const effect = (_: Cluster, text: string) => {
      const [, restored = '', revision] = /restoring (\S+-r(\d+)-\S+)/.exec(text) ?? [];
      const isOfSource = restored.endsWith(`${backups[0]?.owner}.snapshot`);
      const isAllowed = aim.answer === 'y' && (isOwn || aim.isNamed);
      return (isAllowed && isOfSource && source.history.get(Number(revision))) || null;
    };
    // "latest" may be ambiguous, and another cluster's backup may be in another bucket.
    const mayFail = name === 'latest' || !isOwn || aim.answer === 'n';
    const text = await this.#run(
      'restore',
      `restore --backup ${name}${aim.flags}`,
      aim,
      effect,
      mayFail,
    );
    this.#keep(text, aim, () => before);
  }

  /** Notes the command that the text offers. Release 0.4.0 has only its flag for a restore. */
  #keep(text: string, { cluster, folder }: Aim, effect: (cluster: Cluster) => Keys | null): void {
    const [, whole, flag] = /undo: edgetcd (.*)|(--backup \S+) takes this/.exec(text) ?? [];
    const line = whole ?? (flag && `restore ${flag}`);
    if (line && cluster)
      this.#printed.push({ line, cluster, folder, effect: () => effect(cluster) });
  }

  /** A day later, in any folder, and in a shell with the variables of other work. */
  async #paste(): Promise<void> {
    const printed = this.#printed.pop();
    const keys = printed?.effect();
    if (!printed || !keys) return;
    const { line, cluster } = printed;
    await this.#world.clock.advance(DAY_MS);
    const folders = [
      printed.folder ?? '',
      this.#world.home,
      ...this.#projects.map((it) => it.folder),
    ];
    const others = this.#pick<Keys>([
      {},
      {},
      { EDGETCD_NAMED_CLUSTER: TENANT },
      { ETCDCTL_ENDPOINTS: this.#devUrl },
    ]);
    const secret = line.includes('--profile')
      ? {}
      : { EDGETCD_OPERATOR_TOKEN: cluster.worker.secret };
    const isLocal = this.#projects.some(({ local }) => local === cluster.worker);
    const isDown = isLocal && !(this.#dev?.isReady && this.#dev.project.local === cluster.worker);
    const aim = {
      folder: this.#pick(folders),
      variables: { ...others, ...secret },
      answer: 'y',
    } as const;
    const kind = `pasted ${line.split(' ')[0]}`;
    await this.#run(kind, line, { ...aim, cluster: isDown ? null : cluster }, () => keys);
  }

  async #edit(): Promise<void> {
    const project = this.#pick(this.#projects);
    const [name, worker] = this.#pick(Object.entries(project.workers));
    const ETCD_INITIAL_CLUSTER = this.#pick(LISTS);
    this.log.push(`deploy ${worker.name} with ETCD_INITIAL_CLUSTER = "${ETCD_INITIAL_CLUSTER}"`);
    worker.deploy({ ETCD_INITIAL_CLUSTER });
    await this.#compare('edit', null, {});
    const { text } = await this.#world.type(`doctor --profile ${name}`, project);
    const [, line] = /after this: edgetcd (.*)/.exec(text) ?? [];
    const cluster = this.#clusters.find((each) => each.worker === worker) ?? null;
    if (!line || this.#pick([true, false])) return;
    // A cluster refuses a change until its members have been connected for a while.
    await this.#run('pasted member', line, { cluster }, ({ keys }) => keys, true);
    await this.#world.clock.advance(DAY_MS);
  }

  /**
   * @param effect the keys after a success; null if the command must not succeed
   * @returns what the command has printed
   */
  async #run(
    kind: string,
    line: string,
    aim: Typing & Pick<Aim, 'cluster'>,
    effect: (cluster: Cluster, text: string) => Keys | null,
    mayFail = false,
  ): Promise<string> {
    const { cluster, folder = '', variables = {} } = aim;
    const { code, text, errors } = await this.#world.type(line, aim);
    this.log.push(
      `${folder}$ ${Object.keys(variables)
        .map((it) => `${it}=… `)
        .join('')}${line}\n${text}[${code}]`,
    );
    const keys = code === 0 && cluster ? effect(cluster, text) : null;
    const meant = cluster && `${cluster.worker.name}${cluster.tenant ? `/${cluster.tenant}` : ''}`;
    await this.#compare(
      `${kind} for ${meant ?? 'no cluster'}`,
      code === 0 ? cluster : null,
      keys ?? cluster?.keys ?? {},
    );
    if (code === 0 && keys === null) this.#fault(`${kind}: it succeeds, but must not`);
    if (code !== 0 && cluster && !mayFail) this.#fault(`${kind}: it fails`);
    if (code !== 0 || !cluster) return '';
    if (kind.endsWith('restore')) cluster.restores++;
    const isLocal = this.#dev?.project.local === cluster.worker;
    const target = `${cluster.tenant ?? 'cluster'} at ${isLocal ? this.#devUrl : cluster.worker.url}/`;
    if (!errors.includes(target)) this.#fault(`${kind}: it does not name its target`);
    return text;
  }

  async #compare(kind: string, meant: Cluster | null, expected: Keys): Promise<void> {
    for (const cluster of this.#clusters.toSorted((a, b) => +(a === meant) - +(b === meant))) {
      const { worker, tenant } = cluster;
      const title = `${worker.name}${tenant ? `/${tenant}` : ''}`;
      const range = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
      const { header, kvs } = await worker
        .client(tenant)
        .call('/v3/kv/range', range)
        .catch((error) => {
          throw new Error(`${this.log.join('\n')}\n${title} does not serve: ${error}`);
        });
      const keys = Object.fromEntries(
        kvs.map(({ key, value }) => [key, value].map((it) => `${Buffer.from(it)}`)),
      );
      if (!isDeepStrictEqual(keys, cluster === meant ? expected : cluster.keys)) {
        const fault =
          cluster === meant ? 'it exits with 0, but is not done' : 'it changes another cluster';
        this.#fault(`${kind}: ${fault}: ${title} has ${JSON.stringify(keys)}`);
      }
      cluster.keys = keys;
      cluster.history.set(header?.revision ?? 0, keys);
    }
  }
}

/** @returns null, or a line for each fault, and then the steps */
export async function runOwner(product: Product, seed: number): Promise<string | null> {
  await using world = new World(product);
  const program = new Program(world, seed);
  await program.begin();
  for (let step = 0; step < STEPS; step++) await program.step();
  await program.end();
  const { faults, log } = program;
  if (faults.length === 0) return null;
  return [...faults.map((fault) => `seed ${seed}: ${fault}`), ...log].join('\n');
}
