import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { create } from '@bufbuild/protobuf';
import { SignJWT } from 'jose';
import { readCost } from '../../src/browse/cost.ts';
import type { ClusterRevision } from '../../src/shared/api/freshness.ts';
import { Maintenance, type StatusResponse } from '../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { CallError, clusterUrl, headersOf } from '../system/doors/door.ts';
import { jsonDoor } from '../system/doors/json.ts';
import { eventually, insist } from '../system/patience.ts';
import { planOf } from '../system/plan.ts';
import { Deployment } from '../system/shapes/deployment.ts';
import { LocalCluster } from '../system/shapes/local_cluster.ts';
import { Program } from '../system/shapes/program.ts';
import { BOOTSTRAP, localUrl, type Shape } from '../system/shapes/shape.ts';
import type { Visitor } from './call.ts';
import { Listeners } from './listeners.ts';
import { LEASE } from './methods.ts';

const SHAPES = { deployed: Deployment, start: LocalCluster, listeners: Listeners } as const;
export type ShapeName = keyof typeof SHAPES;

export const PASSWORD = 'the-password-of-the-doors';
export const OPERATOR_TOKEN = 'the-operator-of-the-table-of-doors';
const CLUSTER_KEY = 'the key by which the test of the doors signs tokens';

const env = {
  // Only an open deployment lets root enable the authentication of v2.
  ALLOW_NONE_AUTHENTICATION: 'yes',
  EDGETCD_FEATURE_DELAY: '0',
  ETCD_ROOT_PASSWORD: PASSWORD,
  ETCD_AUTH_TOKEN_TTL: '3600',
  EDGETCD_BINDING_ROLES: ['app', ...Array.from({ length: 99 }, (_, i) => `user-${i}`)].join(),
  EDGETCD_CLUSTERS: 'on',
  EDGETCD_CLUSTER_KEY: CLUSTER_KEY,
  EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN,
};
const checkout = fileURLToPath(new URL('../..', import.meta.url));
const readWrite = (prefix: string) => ({ permType: 'READWRITE', key_utf8: prefix, prefix: true });

/** A deployment of one member with authentication, which makes users and named clusters. */
export class Site {
  readonly name: ShapeName;
  readonly output: string[] = [];
  readonly #directory = mkdtempSync(join(tmpdir(), 'edgetcd-doors-'));
  readonly #port: number;
  readonly #shape: Shape;
  /** By the cluster and the token of a visitor. */
  readonly #roles = new Map<string, string>();
  #learner: Program | null = null;
  #rootToken: string | null = null;
  #names = 0;

  constructor(name: ShapeName, port: number) {
    this.name = name;
    this.#port = port;
    const plan = { ...planOf(1, seededPrng(1)), size: 1, hasGrpc: true, backup: 'bucket' } as const;
    const log = (line: string) => void this.output.push(line);
    const directory = this.#directory;
    // Watches and near reads that name no member go to a replica.
    const own = name === 'deployed' ? { ...env, EDGETCD_REPLICAS: 'oc' } : env;
    const options = { plan, checkout, directory, port, env: own, log, crashed: log };
    this.#shape = new SHAPES[name](options);
  }

  get anonymous(): Visitor {
    const url = localUrl(this.#port);
    return {
      url,
      grpc: this.#shape.grpcOf(url),
      cluster: null,
      member: null,
      token: null,
      login: null,
    };
  }

  /** Root in the cluster of the visitor. */
  rootOf({ cluster }: Pick<Visitor, 'cluster'>): Visitor {
    if (cluster !== null) return { ...this.anonymous, cluster, token: OPERATOR_TOKEN };
    return { ...this.anonymous, token: this.#rootToken, login: `root:${PASSWORD}` };
  }

  /** The visitor behind a service binding; null if its token has no role in its cluster. */
  bound(visitor: Visitor): Visitor | null {
    const role = this.#roles.get(`${visitor.cluster} ${visitor.token}`);
    return role ? { ...visitor, url: `${visitor.url}/bound/${role}`, token: null } : null;
  }

  async start(): Promise<void> {
    await this.#shape.start();
    this.#rootToken = await insist('the login of root', () => this.#logIn('root'));
    await this.#addKeys(this.anonymous);
    await this.v2(this.anonymous, 'PUT /auth/users/root', { user: 'root', password: PASSWORD });
    await this.v2(this.anonymous, 'PUT /auth/enable');
    const all = { kv: { read: ['/*'], write: ['/*'] } };
    await this.v2(this.anonymous, 'PUT /auth/roles/guest', { role: 'guest', revoke: all });
  }

  async stop(): Promise<void> {
    await Promise.all([this.#shape.close(), this.#learner?.end('SIGKILL')]);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** A new user of the own cluster, in v3 and v2, with a role of its name for the prefix. */
  async addUser(prefix = 'app/'): Promise<Visitor & { readonly name: string }> {
    const name = `user-${++this.#names}`;
    const own = this.anonymous;
    await this.v3(own, 'auth/role/add', { name });
    await this.v3(own, 'auth/role/grant', { name, perm: readWrite(prefix) });
    await this.v3(own, 'auth/user/add', { name, password: PASSWORD });
    await this.v3(own, 'auth/user/grant', { user: name, role: name });
    const permissions = { kv: { read: [`/${prefix}*`], write: [`/${prefix}*`] } };
    await this.v2(own, `PUT /auth/roles/${name}`, { role: name, permissions });
    await this.v2(own, `PUT /auth/users/${name}`, {
      user: name,
      password: PASSWORD,
      roles: [name],
    });
    const token = await this.#logIn(name);
    this.#roles.set(`null ${token}`, name);
    return { ...own, name, token, login: `${name}:${PASSWORD}` };
  }

  /** A named cluster, and a token for its role `app`. */
  async addCluster(cluster = `room-${++this.#names}`, limits = {}): Promise<Visitor> {
    const visitor = { ...this.anonymous, cluster };
    await this.request(visitor, 'PUT ', { limits, roles: { app: [readWrite('app/')] } });
    await this.#addKeys(visitor);
    const token = await sign(cluster, 'app', 3_600);
    this.#roles.set(`${cluster} ${token}`, 'app');
    return { ...visitor, token };
  }

  /** Adds a learner to the visitor's cluster. @returns the visitor at that member */
  async addLearner(visitor: Visitor): Promise<Visitor> {
    if (visitor.cluster !== null || this.name === 'deployed') {
      await this.v3(visitor, 'cluster/member/add', { peerURLs: ['do://m2'], isLearner: true });
      return caughtUp({ ...visitor, member: 'm2', grpc: null });
    }
    if (this.#shape instanceof Listeners) {
      const url = await this.#shape.startSecond((peerUrl) =>
        this.v3(visitor, 'cluster/member/add', { peerURLs: [peerUrl], isLearner: true }),
      );
      return caughtUp({ ...visitor, url, grpc: this.#shape.grpcOf(url) });
    }
    const port = this.#port + 2;
    const args = [
      ...[BOOTSTRAP, 'start', 'member', '--join', visitor.url, '--name', 'm2', '--learner'],
      ...['--port', `${port}`, '--user', `root:${PASSWORD}`],
      ...['--data-dir', join(this.#directory, 'm2'), '--secret-from', this.#shape.dataDirectory],
    ];
    const onLine = (line: string) => void this.output.push(line);
    this.#learner = new Program({ name: 'm2', args, env, cwd: checkout, onLine });
    return caughtUp({ ...visitor, url: localUrl(port), grpc: `127.0.0.1:${port}` });
  }

  /** The sockets and streams at the replicas of the visitor's cluster. */
  async replicaSockets(visitor: Visitor): Promise<number> {
    const root = this.rootOf(visitor);
    const response = await fetch(`${clusterUrl(root)}/metrics`, { headers: headersOf(root) });
    return readCost(await response.text()).replicas.reduce((sum, each) => sum + each.sockets, 0);
  }

  /** The first revision of the visitor's cluster. */
  async floorOf(visitor: Visitor): Promise<ClusterRevision> {
    const read = () => this.v3(visitor, 'kv/range', { key_utf8: 'app/key' });
    const { header } = (await insist('a read of root', read)) as { header?: object };
    return { clusterId: (header as { cluster_id: string }).cluster_id, revision: 1 };
  }

  /** Calls a method as root in the cluster of the visitor. */
  v3(visitor: Visitor, method: string, body: object) {
    return this.request(visitor, `POST /v3/${method}`, body);
  }

  v2(visitor: Visitor, request: string, body?: object | URLSearchParams) {
    return this.request(visitor, request.replace(' ', ' /v2'), body);
  }

  /** @throws CallError */
  async request(visitor: Visitor, request: string, content?: object) {
    const [method = '', path = ''] = request.split(' ');
    const root = this.rootOf(visitor);
    const isForm = content instanceof URLSearchParams;
    const headers = {
      ...headersOf(root),
      ...(root.login && path.startsWith('/v2') && { authorization: `Basic ${btoa(root.login)}` }),
      ...(!isForm && { 'content-type': 'application/json' }),
    };
    const body = isForm ? content : JSON.stringify(content);
    const response = await fetch(clusterUrl(root) + path, { method, headers, body }).catch(
      (error) => Promise.reject(CallError.lost(error)),
    );
    const text = await response.text();
    if (!response.ok) throw new CallError(response.status, `${request}: ${text}`);
    return JSON.parse(text || '{}') as Record<string, string | undefined>;
  }

  async #addKeys(visitor: Visitor): Promise<void> {
    const steps = [
      () => this.v3(visitor, 'lease/grant', { ID: LEASE, TTL: 3_600 }),
      () => this.v3(visitor, 'election/campaign', { name: btoa('app/election'), lease: LEASE }),
      () => this.v2(visitor, 'PUT /keys/app/key'),
    ];
    for (const step of steps) await insist('the setup of a cluster', step);
  }

  async #logIn(name: string): Promise<string> {
    const body = { name, password: PASSWORD };
    return must((await this.v3(this.anonymous, 'auth/authenticate', body))['token'], 'a token');
  }
}

/** Waits until the learner knows the visitor. */
async function caughtUp(visitor: Visitor): Promise<Visitor> {
  const { status } = Maintenance.method;
  await eventually('V5', async () => {
    const response = await jsonDoor(visitor).call(status, create(status.input), 10_000);
    return (response as StatusResponse).isLearner ? null : 'another member responds';
  });
  return visitor;
}

export function sign(cluster: string, role: string, seconds: number): Promise<string> {
  const nowSeconds = Date.now() / 1_000;
  return new SignJWT({ cluster, role, iat: nowSeconds, exp: Math.ceil(nowSeconds + seconds) })
    .setProtectedHeader({ alg: 'HS256' })
    .sign(utf8(CLUSTER_KEY));
}
