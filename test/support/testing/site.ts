import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Etcd, type EtcdOptions } from '../../../src/client/index.ts';
import { ANONYMOUS } from '../../../src/shared/api/call.ts';
import { assert, must } from '../../../src/shared/lib/assert.ts';
import { ClusterClock } from '../../../src/testing/clock.ts';
import type { Door } from '../../../src/testing/gateway_link.ts';
import { Deployment } from '../../../src/testing/platform/deployment.ts';
import type { WorkerModule } from '../../../src/testing/platform/worker_module.ts';
import { checkedBudget } from './budget_plugin.ts';

export const OPERATOR_TOKEN = 'the-token-of-the-operator-0123456789';
export const THIS_CHECKOUT = fileURLToPath(new URL('../../..', import.meta.url));

/** The Worker of a release, as the platform of `edgetcd/testing` loads it. */
export type Release = (globals: object) => WorkerModule;

const OWN_LEVEL = 'Math.max(...Object.values(FEATURES))';
const built = new Map<string, Promise<string>>();

/**
 * @param level makes the Worker a stand-in for the release of this feature level
 * @param limits replace those of src/shared/config
 */
export async function releaseOf(
  checkout = THIS_CHECKOUT,
  level?: number,
  limits: Readonly<Record<string, number>> = {},
): Promise<Release> {
  const build = pathToFileURL(join(checkout, 'src/build/build_testing.mjs')).href;
  const building: Promise<string> =
    built.get(checkout) ??
    import(/* @vite-ignore */ build).then((it) => it.workerLoader([checkedBudget]));
  built.set(checkout, building);
  let code = await building;
  for (const [name, value] of Object.entries(limits)) {
    const definition = new RegExp(`\\b${name}: ?\\d[^,}]*`);
    assert(definition.test(code), `the Worker has the limit ${name}`);
    code = code.replace(definition, `${name}: ${value}`);
  }
  assert(code.includes(OWN_LEVEL), 'the Worker computes its level');
  return new Function(`${code.replace(OWN_LEVEL, `${level ?? OWN_LEVEL}`)};return loadWorker`)();
}

/**
 * A deployment on that platform with the default delay of features, deploys of other releases and
 * a port for the command line. `Date.now` follows its clock, so only one may be open at a time.
 */
export class Site {
  readonly clock = new ClusterClock();
  readonly binding: Pick<Deployment, 'fetch'>;
  readonly #deployment: Deployment;
  readonly #variables: Record<string, string>;
  readonly #clients: Etcd[] = [];
  readonly #realNow = Date.now;
  /** The next file of this process may need it. */
  readonly #earlierRelease: unknown = Reflect.get(globalThis, 'loadWorker');
  #server: Server | null = null;

  constructor(release: Release, members = 1, variables: Readonly<Record<string, string>> = {}) {
    Object.assign(globalThis, { loadWorker: release });
    const founders = Array.from({ length: members }, (_, i) => `m${i + 1}=do://m${i + 1}`);
    this.#variables = {
      ALLOW_NONE_AUTHENTICATION: 'yes',
      EDGETCD_ACCESS_LOG: 'off',
      EDGETCD_CLUSTER: 'edgetcd',
      EDGETCD_CLUSTERS: 'open',
      EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN,
      ETCD_INITIAL_CLUSTER: founders.join(),
      ETCD_LOG_LEVEL: 'fatal',
      ...variables,
    };
    this.#deployment = new Deployment(this.clock, this.#variables);
    this.binding = { fetch: (input, init) => this.#deployment.fetch(input, init) };
    Date.now = () => this.clock.nowMs();
  }

  client(options: EtcdOptions = {}, Client = Etcd): Etcd {
    const { binding, clock } = this;
    const client = new Client({ binding, clock, timeoutMs: 60_000, ...options });
    this.#clients.push(client);
    return client;
  }

  /** The binding of a Worker that has this role. */
  roleBinding(role: string): Pick<Deployment, 'fetch'> {
    return { fetch: (input, init) => this.#deployment.fetch(input, init, undefined, { role }) };
  }

  /** A method of the gateway, as an embedding Worker calls it with these options. */
  door(door: Door, options?: object): Pick<Deployment, 'fetch'> {
    return { fetch: (to, init) => this.#deployment.fetch(to, init, undefined, options, door) };
  }

  get env(): object {
    return this.#deployment.env;
  }

  /** The names of the objects that a request has reached. */
  get reached(): string[] {
    return this.#deployment.objects.map(({ name }) => name);
  }

  /** Moves the clock for as long as the work waits for timers. */
  hurry<T>(work: PromiseLike<T>): Promise<T> {
    return this.clock.hurry(Promise.resolve(work), 60_000);
  }

  /** Ends all members, or the given ones of a gradual deployment. Their rows and alarms stay. */
  deploy(
    release: Release,
    variables: Readonly<Record<string, string>> = {},
    objects = this.#deployment.objects,
  ): void {
    Object.assign(this.#variables, variables);
    Object.assign(globalThis, { loadWorker: release });
    for (const object of objects) object.end();
  }

  /** @param name such as `m1` or `clusters/a/m1` */
  object(name: string) {
    return this.#deployment.object(`edgetcd/${name}`);
  }

  /** After a rest, the leader is lost with its alarm, until a call reaches it. */
  async loseLeader(etcd: Etcd, restMs: number, prefix = ''): Promise<void> {
    const { members } = await this.hurry(etcd.call('/v3/cluster/member/list', {}));
    const { leader } = await this.hurry(etcd.call('/v3/maintenance/status', {}));
    const name = members.find(({ ID }) => ID === leader)?.name;
    const object = this.object(prefix + must(name, 'a leader'));
    await this.clock.advance(restMs);
    object.stop();
    object.start();
  }

  stub(name: string) {
    return this.#deployment.stub(`edgetcd/${name}`);
  }

  /** The feature level of a cluster without authentication. */
  async level(cluster?: string): Promise<number | undefined> {
    const member = this.stub(`${cluster ? `clusters/${cluster}/` : ''}m1`);
    return (await this.hurry(member.call('/v3/kv/range', '{"key":"YQ=="}', ANONYMOUS)))
      .featureLevel;
  }

  /** @param worker serves the port; the first call decides */
  async url(worker = this.binding): Promise<string> {
    this.#server ??= createServer(async (request, out) => {
      const body = await buffer(request);
      const { method, headers } = request;
      const init = { method, headers, ...(body.length > 0 && { body }) } as RequestInit;
      const reply = await worker.fetch(`http://etcd${request.url}`, init).catch(() => null);
      if (reply === null || out.destroyed) return void out.destroy();
      out.writeHead(reply.status, Object.fromEntries(reply.headers));
      // The stream of a watch breaks when the cluster closes.
      pipeline(Readable.from(reply.body ?? []), out, () => {});
    })
      .on('upgrade', (_, socket) => socket.end('HTTP/1.1 404 Not Found\r\n\r\n'))
      .listen(0, '127.0.0.1');
    if (!this.#server.listening) await once(this.#server, 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    Date.now = this.#realNow;
    Object.assign(globalThis, { loadWorker: this.#earlierRelease });
    for (const client of this.#clients) client.close();
    this.#server?.close().closeAllConnections();
    await this.#deployment.close();
  }
}
