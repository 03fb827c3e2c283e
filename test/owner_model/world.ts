import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import http, { createServer, type Server } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join, relative, resolve } from 'node:path';
import { duplexPair, PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import timers from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Etcd } from '../../src/client/index.ts';
import type { BackupList } from '../../src/shared/api/backup/backup.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { ClusterClock } from '../../src/testing/clock.ts';
import { Deployment } from '../../src/testing/platform/deployment.ts';
import { type fakeBucket, withDigests } from '../support/testing/bucket.ts';
import { type Release, releaseOf } from '../support/testing/site.ts';

/** An owner's laptop and account in one process, with one virtual clock. */

export type Program = typeof import('../../src/cli/run.ts') &
  typeof import('../../src/cli/terminal.ts') &
  typeof import('../../src/cli/dev_server.ts');

export type Product = Program & { readonly release: Release };
export type Variables = Readonly<Record<string, unknown>>;

/** The commands of a checkout. */
export async function loadProgram(checkout: string): Promise<Program> {
  const urlOf = (name: string) => pathToFileURL(resolve(checkout, `src/cli/${name}.ts`)).href;
  const urls = ['run', 'terminal', 'dev_server'].map(urlOf);
  const modules = await Promise.all(urls.map((url) => import(/* @vite-ignore */ url)));
  return Object.assign({}, ...modules);
}

/** The Worker and the commands of a checkout. */
export async function loadProduct(checkout: string, worker?: Release): Promise<Product> {
  const release = withNamespaces(withDigests(worker ?? (await releaseOf(resolve(checkout)))));
  return { ...(await loadProgram(checkout)), release };
}

/** Gives each Worker's namespace ids of its own, as the platform does. */
function withNamespaces(release: Release): Release {
  return (globals) => {
    const worker = release(globals);
    const construct = (Member: typeof worker.EtcdMember, [state, env]: [never, never]) =>
      new Member(state, withIds(env));
    return { ...worker, EtcdMember: new Proxy(worker.EtcdMember, { construct }) };
  };
}

function withIds<Env extends object>(env: Env): Env {
  const idFromName = () => Reflect.get(env, 'WORKER');
  Object.assign(Reflect.get(env, 'MEMBER') as object, { idFromName });
  return env;
}

/** A Worker that embeds edgetcd and has the owner's route. */
export class Worker {
  readonly name: string;
  readonly secret: string;
  readonly deployment: Deployment;
  /** Set by {@link World.serve}. */
  url = '';
  readonly #clock: ClusterClock;
  readonly #variables: Record<string, string>;
  /** One with a new namespace is a new gateway, which knows only the variables. */
  #env: object = {};

  constructor(name: string, clock: ClusterClock, variables: Variables) {
    this.name = name;
    this.secret = `the-secret-of-${name}-0123456789abcdef0123456789`;
    this.#clock = clock;
    this.#variables = {
      WORKER: name,
      EDGETCD_ACCESS_LOG: 'off',
      EDGETCD_CLUSTERS: 'on',
      EDGETCD_OPERATOR_TOKEN: this.secret,
      ETCD_INITIAL_CLUSTER: 'm1=do://m1',
      ETCD_LOG_LEVEL: 'fatal',
    };
    this.deployment = new Deployment(clock, this.#variables);
    this.deploy(variables);
  }

  deploy(variables: Variables = {}): void {
    Object.assign(this.#variables, variables);
    for (const object of this.deployment.objects) object.end();
    const { env } = this.deployment;
    this.#env = withIds({ ...env, ...this.#variables, MEMBER: Object.create(env.MEMBER) });
  }

  /** A request to a method of the gateway. The clock moves until the response begins. */
  fetch(
    url: string,
    init: RequestInit = {},
    door: Parameters<Deployment['fetch']>[4] = 'operate',
    options?: object,
  ) {
    return this.#clock.hurry(this.deployment.fetch(url, init, this.#env, options, door), 60_000);
  }

  /** The owner's client. */
  client(cluster?: string): Etcd {
    const fetch = (url: string, init?: RequestInit) => this.fetch(url, init);
    const auth = { token: this.secret };
    const options = { endpoints: 'http://worker/edgetcd', auth, fetch, timeoutMs: 60_000 };
    return new Etcd({ ...options, transport: 'fetch', ...(cluster && { cluster }) });
  }

  async backups(cluster?: string): Promise<BackupList> {
    const url = `http://worker/edgetcd${cluster ? `/clusters/${cluster}` : ''}/backups`;
    const response = await this.fetch(url, { headers: { authorization: `Bearer ${this.secret}` } });
    assert(
      response.ok || response.status === 404,
      'the Worker lists its backups, or has no bucket',
    );
    return response.ok ? ((await response.json()) as BackupList) : { backups: [] };
  }
}

/** A connection in memory that refuses each request. A client would repeat a failed connection. */
function connectNowhere() {
  const [ours, theirs] = duplexPair();
  const refusal = JSON.stringify({ code: 3, message: 'no cluster runs here' });
  createServer((_, out) => out.writeHead(400).end(refusal)).emit('connection', theirs);
  return ours;
}

export interface Typing {
  /** The folder of the shell. */
  readonly folder?: string;
  readonly variables?: Readonly<Record<string, string>>;
  /** The shell is a terminal, at which the user gives this answer. */
  readonly answer?: string;
  /** What a pipe feeds to the command. */
  readonly input?: string;
  /** Another release of the program. */
  readonly program?: Program;
}

/** It replaces the clocks and the directory of this process, so only one may be open at a time. */
export class World {
  readonly clock = new ClusterClock();
  /** The home folder, which is in no project. */
  readonly home = realpathSync(mkdtempSync(join(tmpdir(), 'edgetcd-owner-')));
  readonly #product: Product;
  readonly #workers: Worker[] = [];
  readonly #servers: Server[] = [];
  readonly #urls = new Set<string>();
  readonly #variables = { XDG_CONFIG_HOME: this.home, XDG_STATE_HOME: this.home };
  readonly #devEnds: NodeJS.ExitListener[] = [];
  readonly #real = {
    now: Date.now,
    sleep: timers.setTimeout,
    request: http.request,
    folder: process.cwd(),
    loadWorker: Reflect.get(globalThis, 'loadWorker') as unknown,
  };

  constructor(product: Product) {
    this.#product = product;
    Object.assign(globalThis, { loadWorker: product.release });
    Date.now = () => this.clock.nowMs();
    performance.now = () => this.clock.nowMs() - performance.timeOrigin;
    Object.assign(timers, { setTimeout: (ms: number) => this.clock.advance(ms) });
    Object.assign(http, { request: this.#request });
    syncBuiltinESMExports();
  }

  /** A command without a target must not reach an etcd at the usual port of this machine. */
  readonly #request = (url: string, options: object, respond: () => void) => {
    const isServed = this.#urls.has(new URL(url).origin);
    const own = isServed ? {} : { createConnection: connectNowhere };
    return this.#real.request(url, { ...options, ...own }, respond);
  };

  /** @param bucket from {@link fakeBucket} */
  async worker(name: string, variables: Variables = {}, bucket?: ReturnType<typeof fakeBucket>) {
    const worker = new Worker(name, this.clock, { ...variables, BACKUPS: bucket?.bucket });
    this.#workers.push(worker);
    worker.url = await this.serve(() => worker);
    return worker;
  }

  /** Opens a port for whichever Worker runs there. @returns its URL */
  async serve(workerAt: () => Worker | undefined): Promise<string> {
    const server = createServer(async (request, out) => {
      const { method, headers, url = '' } = request;
      const [body, worker] = [await buffer(request), workerAt()];
      if (!worker || !url.startsWith('/edgetcd/')) return void out.writeHead(404).end('no page');
      const init = { method, headers, ...(body.length > 0 && { body }) } as RequestInit;
      const reply = await worker.fetch(`http://worker${url}`, init);
      const bytes = await this.clock.hurry(reply.arrayBuffer(), 60_000);
      out.writeHead(reply.status, Object.fromEntries(reply.headers)).end(Buffer.from(bytes));
    }).listen(0, '127.0.0.1');
    this.#servers.push(server);
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    this.#urls.add(url);
    return url;
  }

  /** @returns the folder of a new project, whose Worker has the last name of the path */
  project(path: string, { hasMembers = true, binds = '' } = {}): string {
    const folder = join(this.home, path);
    mkdirSync(join(folder, 'src'), { recursive: true });
    const members = '[[durable_objects.bindings]]\nname = "MEMBER"\nclass_name = "EtcdMember"\n';
    const service = binds && `[[services]]\nbinding = "ETCD"\nservice = "${binds}"\n`;
    const text = `name = "${basename(path)}"\n${hasMembers ? members : ''}${service}`;
    writeFileSync(join(folder, 'wrangler.toml'), text);
    return folder;
  }

  /** Runs git without the settings of this machine's user, or the variables of a hook. */
  git(cwd: string, line: string): void {
    const words = `-c user.name=owner -c user.email=owner@example.com ${line}`.split(' ');
    const env = { PATH: process.env['PATH'], HOME: this.home };
    execFileSync('git', words, { cwd, env, stdio: 'pipe' });
  }

  /** Makes the folder a repository with a history of its own. */
  commit(folder: string): void {
    const message = relative(this.home, folder);
    for (const line of ['init', 'add .', `commit -m ${message}`]) this.git(folder, line);
  }

  /** Does what `edgetcd dev` does when it starts, and when wrangler is ready. */
  announceDev(folder: string, server: { readonly url: string; readonly token: string } | null) {
    // Release 0.4.0 says nothing until it is ready.
    if (server === null && !('findDevServers' in this.#product)) return;
    const earlier = process.listeners('exit');
    this.#product.announceDevServer(folder, server, this.#variables);
    for (const each of process.listeners('exit').filter((it) => !earlier.includes(it))) {
      process.off('exit', each);
      this.#devEnds.push(each);
    }
  }

  /** Ends every `edgetcd dev`. */
  stopDev(): void {
    for (const end of this.#devEnds.splice(0)) end(0);
  }

  /** Runs `edgetcd` with these words, which have no spaces, or are in the quotes `$'\x61'`. */
  async type(line: string, typing: Typing = {}) {
    const { folder = this.home, variables, answer, input, program = this.#product } = typing;
    const texts = { output: '', errors: '', text: '' };
    const isTTY = answer !== undefined;
    const sink = (name: 'output' | 'errors') => ({
      isTTY,
      write(chunk: Uint8Array) {
        for (const each of [name, 'text'] as const) texts[each] += Buffer.from(chunk);
      },
    });
    const stdin = Object.assign(new PassThrough(), { isTTY, setRawMode() {} }).end(
      `${answer ?? input ?? ''}\n`,
    ) as never;
    const env = { ...this.#variables, ...variables };
    const streams = program.streamsOf({
      stdin,
      stdout: sink('output'),
      stderr: sink('errors'),
      env,
    });
    const unquoted = (word: string) =>
      word.startsWith("$'") ? `${Buffer.from(word.replace(/[$']|\\x/g, ''), 'hex')}` : word;
    process.chdir(folder);
    return { code: await program.run(line.split(' ').map(unquoted), streams), ...texts };
  }

  logIn({ url, secret }: Worker, name: string, typing: Typing = {}) {
    const variables = { EDGETCD_OPERATOR_TOKEN: secret };
    return this.type(`login ${url} --as ${name}`, { ...typing, variables });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { now, sleep, request, folder, loadWorker } = this.#real;
    process.chdir(folder);
    Date.now = now;
    Reflect.deleteProperty(performance, 'now');
    Object.assign(timers, { setTimeout: sleep });
    Object.assign(http, { request });
    syncBuiltinESMExports();
    Object.assign(globalThis, { loadWorker });
    for (const server of this.#servers) server.close().closeAllConnections();
    for (const { deployment } of this.#workers) for (const it of deployment.objects) it.stop();
    await this.#workers[0]?.deployment.close();
    rmSync(this.home, { recursive: true });
  }
}
