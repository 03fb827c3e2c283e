import { AS_ROOT } from '../../src/shared/api/auth/admission.ts';
import {
  initialClusterOf,
  OBJECTS_QUERY,
  type ObjectsReport,
  RECORD_OBJECT,
} from '../../src/shared/api/clusters/deployment_record.ts';
import { nameInUrl } from '../../src/shared/api/placement/peer_url.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { loadRelease } from '../compare/release.ts';
import {
  loadProduct,
  type Product,
  type Variables,
  type Worker,
  World,
} from '../owner_model/world.ts';
import { withDigests } from '../support/testing/bucket.ts';
import type { Release } from '../support/testing/site.ts';

/** The releases to which an owner may roll back. */
const EARLIER = { '0.5.0': '063c0e8', '0.4.0': '32497df' } as const;

export type Version = 'checkout' | keyof typeof EARLIER;
export type Releases = { readonly product: Product } & Readonly<Record<Version, Release>>;

export async function loadReleases(checkout: string): Promise<Releases> {
  const product = await loadProduct(checkout);
  const earlier = async (version: keyof typeof EARLIER) =>
    withDigests((await loadRelease(EARLIER[version])).worker);
  return {
    product,
    checkout: product.release,
    '0.5.0': await earlier('0.5.0'),
    '0.4.0': await earlier('0.4.0'),
  };
}

/** The name of the record beside those of members. */
export const RECORD = RECORD_OBJECT.slice('edgetcd/'.length);

const VISITS = { key_utf8: 'visits' };
const CHANGE_ATTEMPTS = 30;

/** Waits for the end of a stall, or for the signal of a peer's request, as on the platform. */
function held(waiting: (() => void)[], request: unknown): Promise<void> {
  const { signal }: Partial<Request> = Object(request);
  return new Promise((resolve, reject) => {
    waiting.push(resolve);
    signal?.addEventListener('abort', () => reject(signal.reason));
  });
}

/** A Worker whose objects run any release, stall, and lose their databases. */
export class Account {
  readonly world: World;
  /** The calls that objects have got, by the name of the object. */
  readonly calls: string[] = [];
  readonly #releases: Releases;
  /** The calls that wait at each stalled object. */
  readonly #stalled = new Map<string, (() => void)[]>();
  #version: Version = 'checkout';
  #worker!: Worker;

  static async open(releases: Releases, version: Version, list: readonly string[]) {
    const account = new Account(releases);
    // The feature level stays at that of the oldest release.
    account.#worker = await account.world.worker('shop', { EDGETCD_FEATURE_DELAY: '720h' });
    account.deploy(version, list);
    return account;
  }

  private constructor(releases: Releases) {
    this.#releases = releases;
    this.world = new World({ ...releases.product, release: (globals) => this.#load(globals) });
  }

  #load(globals: object): ReturnType<Release> {
    const worker = this.#releases[this.#version](globals);
    const construct = (Member: typeof worker.EtcdMember, values: [DurableObjectState, never]) => {
      const name = `${values[0].id.name}`.slice('edgetcd/'.length);
      const get =
        (object: object, method: string) =>
        async (...args: unknown[]) => {
          this.calls.push(name);
          const waiting = this.#stalled.get(name);
          if (waiting) await held(waiting, args[0]);
          return Reflect.get(object, method).apply(object, args);
        };
      return new Proxy(Reflect.construct(Member, values), { get });
    };
    return { ...worker, EtcdMember: new Proxy(worker.EtcdMember, { construct }) };
  }

  get worker(): Worker {
    return this.#worker;
  }

  get version(): Version {
    return this.#version;
  }

  /** Ends all instances and the gateway. */
  deploy(version = this.#version, list?: readonly string[], variables: Variables = {}): void {
    this.#version = version;
    this.#worker.deploy({
      ...variables,
      ...(list && { ETCD_INITIAL_CLUSTER: initialClusterOf(list) }),
    });
  }

  stall(name: string): void {
    if (!this.#stalled.has(name)) this.#stalled.set(name, []);
  }

  /** The calls that have waited arrive. */
  resume(name: string): void {
    for (const go of this.#stalled.get(name) ?? []) go();
    this.#stalled.delete(name);
  }

  loseDatabase(name: string, jurisdiction?: string): void {
    const object = this.#worker.deployment.object(`edgetcd/${name}`, jurisdiction);
    object.stop();
    object.database.clear();
    object.start();
  }

  /** Counts a visit in one attempt. @returns the count, or the error */
  async visit(cluster?: string): Promise<number | string> {
    const url = `http://shop/edgetcd${cluster ? `/clusters/${cluster}` : ''}/v3/kv/increment`;
    const headers = { authorization: `Bearer ${this.#worker.secret}` };
    const response = await this.#worker.fetch(url, {
      method: 'POST',
      headers,
      body: JSON.stringify(VISITS),
    });
    const text = await response.text();
    return response.ok ? Number(JSON.parse(text).value) : text;
  }

  /** The count that this object serves to a read; null if it serves none. */
  async countAt(name: string, serializable = false): Promise<number | null> {
    const reply = await this.#call(name, '/v3/kv/range', { ...VISITS, serializable });
    return reply?.status === 200 ? Number(atob(JSON.parse(reply.body).kvs?.[0].value ?? '')) : null;
  }

  #call(name: string, path: string, request: object) {
    const member = this.#worker.deployment.stub(`edgetcd/${name}`);
    const call = member.call(path, JSON.stringify(request), AS_ROOT);
    return this.world.clock.hurry(call, 60_000).catch(() => null);
  }

  /** What `doctor` learns about the objects. */
  async objects(): Promise<ObjectsReport> {
    const headers = { authorization: `Bearer ${this.#worker.secret}` };
    const response = await this.#worker.fetch(`http://shop/edgetcd/version?${OBJECTS_QUERY}`, {
      headers,
    });
    return ((await response.json()) as { objects: ObjectsReport }).objects;
  }

  async members(cluster?: string): Promise<Map<string, bigint>> {
    const all = await this.#worker.client(cluster).cluster.memberList();
    return new Map(all.map(({ ID, peerURLs: [url = ''] }) => [nameInUrl(url), ID]));
  }

  add(name: string, cluster?: string): Promise<void> {
    const etcd = this.#worker.client(cluster);
    return this.#change(name, true, () => etcd.cluster.memberAdd([`do://${name}`]), cluster);
  }

  remove(name: string): Promise<void> {
    return this.#change(name, false, (id = 0n) => this.#worker.client().cluster.memberRemove(id));
  }

  /** Asks one member, so that others may be silent. @throws Error */
  async addLearnerAt(member: string, name: string): Promise<void> {
    const request = { peerURLs: [`do://${name}`], isLearner: true };
    for (let attempt = 1; ; attempt++) {
      const reply = await this.#call(member, '/v3/cluster/member/add', request);
      if (reply?.status === 200) return;
      assert(attempt < CHANGE_ATTEMPTS, `${name} is not added: ${reply?.body}`);
      await this.world.clock.advance(1_000);
    }
  }

  /** A cluster refuses a change until its members have been connected for a while. @throws Error */
  async #change(
    name: string,
    isAdded: boolean,
    send: (id?: bigint) => Promise<unknown>,
    cluster?: string,
  ) {
    let problem = '';
    for (let attempt = 0; attempt < CHANGE_ATTEMPTS; attempt++) {
      try {
        const members = await this.members(cluster);
        if (members.has(name) === isAdded) return await this.world.clock.advance(3_000);
        await send(members.get(name));
      } catch (error) {
        problem = messageOf(error);
        await this.world.clock.advance(1_000);
      }
    }
    throw new Error(`${name} is not ${isAdded ? 'added' : 'removed'}: ${problem}`);
  }

  /** Runs a command of the checkout. */
  type(line: string) {
    const { url, secret } = this.#worker;
    const variables = { EDGETCD_OPERATOR_TOKEN: secret };
    return this.world.type(`${line} --endpoints ${url}/edgetcd`, { variables });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.world[Symbol.asyncDispose]();
  }
}
