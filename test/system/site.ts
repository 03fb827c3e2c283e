import {
  create,
  type DescMethod,
  type MessageInitShape,
  type MessageShape,
} from '@bufbuild/protobuf';
import { SignJWT } from 'jose';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { Permission_Type } from '../../src/shared/api/gen/auth_pb.ts';
import { Auth, Maintenance } from '../../src/shared/api/gen/rpc_pb.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { CallError, clusterUrl, headersOf, type Target } from './doors/door.ts';
import { jsonDoor } from './doors/json.ts';
import { ALL, prefixRange } from './keys.ts';
import { eventually, insist } from './patience.ts';
import type { Plan } from './plan.ts';
import { Deployment } from './shapes/deployment.ts';
import { LocalCluster } from './shapes/local_cluster.ts';
import { SeparateMembers } from './shapes/separate_members.ts';
import type { Shape, ShapeOptions } from './shapes/shape.ts';
import { authority, USER } from './tls.ts';

const SHAPES = { start: LocalCluster, members: SeparateMembers, deployed: Deployment } as const;

const NAME = 'room';
const PASSWORD = 'the-password-of-the-system-test';
const OPERATOR_TOKEN = 'the-operator-of-the-system-test';
const CLUSTER_KEY = 'the key by which the system test signs tokens';

/** The idle time after which a cluster of the test sleeps. */
export const QUIESCE_MS = 1_000;

/** The cluster of a run as its operator sees it: where its members are, and how to log in. */
export class Site {
  readonly plan: Plan;
  readonly shape: Shape;
  readonly members: readonly number[];
  #tokens: { user: string | null; root: string | null } = { user: null, root: null };

  constructor(options: Omit<ShapeOptions, 'env'>) {
    const { plan } = options;
    this.plan = plan;
    this.shape = new SHAPES[plan.shape]({ ...options, env: variablesOf(plan) });
    this.members = Array.from({ length: plan.size }, (_, member) => member);
  }

  /** The flags by which `edgetcd snapshot` reaches the cluster as root. */
  get snapshotFlags(): string[] {
    const { isNamed, hasAuth } = this.plan;
    const login = isNamed ? ['--cluster', NAME] : hasAuth ? ['--user', `root:${PASSWORD}`] : [];
    return [...login, ...this.#tlsFlags];
  }

  /** The same for `edgetcd move`, which does not take the operator's token from its variable. */
  get moveFlags(): string[] {
    const { isNamed, hasAuth } = this.plan;
    return [...this.snapshotFlags, ...(isNamed && hasAuth ? ['--token', OPERATOR_TOKEN] : [])];
  }

  /** The flags by which `edgetcd restore` reaches all members. */
  get restoreFlags(): string[] {
    const { urls } = this.shape;
    const where = this.plan.isNamed ? [must(urls[0], 'a URL'), '--cluster', NAME] : [urls.join()];
    return ['--endpoint', ...where, ...this.#tlsFlags];
  }

  get #tlsFlags(): string[] {
    return this.plan.hasTls ? authority().commandFlags : [];
  }

  /** @param isPinned false: where one gateway has several members, it chooses one */
  target(member: number, as: 'user' | 'root' = 'user', isPinned = true): Target {
    // The script of a run that has failed must not reach the next run, which has the same ports.
    assert(!this.shape.isClosed, 'the run is over');
    const { isNamed, shape } = this.plan;
    const url = must(this.shape.urls[member % this.shape.urls.length], 'a URL');
    // A client that names a member cannot follow a move.
    const willMove = this.plan.events.includes('move') && this.shape.newcomers.length === 0;
    const namesMember = isPinned && !willMove;
    return {
      url,
      grpc: this.shape.grpcOf(url),
      cluster: isNamed ? NAME : null,
      member: namesMember && (isNamed || shape === 'deployed') ? this.shape.nameOf(member) : null,
      token: this.#tokens[as],
    };
  }

  /** A call of the operator, outside the history. @throws CallError */
  operate<M extends DescMethod>(member: number, method: M, init: MessageInitShape<M['input']>) {
    const request = create(method.input, init);
    const response = jsonDoor(this.target(member, 'root')).call(method, request, 10_000);
    return response as Promise<MessageShape<M['output']>>;
  }

  /** A request of the operator to a route that is no method. @throws CallError */
  async request(member: number, path: string, init: RequestInit = {}) {
    const target = { ...this.target(member), token: OPERATOR_TOKEN };
    const { token } = path === '/health' ? this.target(member) : target;
    const options = {
      ...init,
      headers: headersOf({ ...target, token }),
      signal: AbortSignal.timeout(10_000),
    };
    try {
      const response = await fetch(clusterUrl(target) + path, options);
      return { status: response.status, text: await response.text() };
    } catch (error) {
      throw CallError.lost(error);
    }
  }

  /** Starts the members, and creates the named cluster and the user if the run has them. */
  async found(): Promise<void> {
    const { isNamed, hasAuth, size, quotaBytes } = this.plan;
    await this.shape.start();
    if (isNamed) {
      const roles = { [USER]: [{ permType: 'READWRITE', key_utf8: ALL, prefix: true }] };
      const options = { members: size, limits: { bytes: quotaBytes }, ...(hasAuth && { roles }) };
      await eventually('V5', async () => {
        const init = { method: 'PUT', body: JSON.stringify(options) };
        const { status, text } = await this.request(0, '', init);
        return status < 300 || status === 409 ? null : `the cluster is not created: ${text}`;
      });
    } else if (hasAuth) await this.#addUser();
    await this.logIn();
  }

  /** A restore ends all tokens. */
  async logIn(): Promise<void> {
    const { isNamed, hasAuth, hasTls } = this.plan;
    if (!hasAuth) return;
    this.#tokens = { user: null, root: null };
    this.#tokens = isNamed
      ? { user: await signToken(), root: OPERATOR_TOKEN }
      : // The certificate names the user, and the token of root wins over it.
        {
          user: hasTls ? null : await this.#authenticate(USER),
          root: await this.#authenticate('root'),
        };
  }

  status(member: number) {
    return this.operate(member, Maintenance.method.status, {});
  }

  /** V1: waits until all members follow one leader. @returns the leader, then the others */
  async roles(): Promise<[leader: number, ...followers: number[]]> {
    let leader = -1;
    await eventually('V1', async () => {
      const all = await Promise.all(this.members.map((member) => this.status(member)));
      const leaders = new Set(all.map((status) => status.leader));
      leader = all.findIndex(({ header }) => leaders.has(header?.memberId ?? 0n));
      return leaders.size === 1 && leader >= 0 ? null : `the members follow ${[...leaders]}`;
    });
    return [leader, ...this.members.filter((member) => member !== leader)];
  }

  async #addUser(): Promise<void> {
    this.#tokens.root = await this.#authenticate('root');
    const { roleAdd, roleGrantPermission, userAdd, userGrantRole } = Auth.method;
    const perm = { permType: Permission_Type.READWRITE, ...prefixRange(ALL) };
    const steps = [
      () => this.operate(0, roleAdd, { name: USER }),
      () => this.operate(0, roleGrantPermission, { name: USER, perm }),
      () => this.operate(0, userAdd, { name: USER, password: PASSWORD }),
      () => this.operate(0, userGrantRole, { user: USER, role: USER }),
    ];
    const unlessDone = (error: CallError) => {
      if (error.code !== Code.failedPrecondition) throw error;
    };
    for (const step of steps)
      await insist('the setup of a user', () => step().then(() => {}, unlessDone));
  }

  async #authenticate(name: string): Promise<string> {
    const logIn = () => this.operate(0, Auth.method.authenticate, { name, password: PASSWORD });
    return (await insist(`the login of ${name}`, logIn)).token;
  }
}

function variablesOf(plan: Plan): Record<string, string> {
  const { hasAuth, isNamed } = plan;
  return {
    EDGETCD_FEATURE_DELAY: '0',
    ...(hasAuth ? { ETCD_ROOT_PASSWORD: PASSWORD } : { ALLOW_NONE_AUTHENTICATION: 'yes' }),
    ...(isNamed && { EDGETCD_CLUSTERS: hasAuth ? 'on' : 'open', EDGETCD_CLUSTER_KEY: CLUSTER_KEY }),
    // The model knows only the compactions of clients.
    ETCD_AUTO_COMPACTION_RETENTION: '0',
    ...(!isNamed && { ETCD_QUOTA_BACKEND_BYTES: String(plan.quotaBytes) }),
    ...(plan.backup === 'bucket' && { EDGETCD_BACKUP_INTERVAL: '15s' }),
    ...(plan.hasReplicas && { EDGETCD_REPLICAS: 'oc' }),
    EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN,
    EDGETCD_QUIESCE_AFTER: String(plan.sleeps ? QUIESCE_MS : 0),
    ETCD_AUTH_TOKEN_TTL: '3600',
    ETCD_SNAPSHOT_COUNT: String(plan.snapshotCount),
  };
}

function signToken(): Promise<string> {
  return new SignJWT({ cluster: NAME, role: USER })
    .setProtectedHeader({ alg: 'HS256' })
    .setIssuedAt()
    .setExpirationTime('1h')
    .sign(utf8(CLUSTER_KEY));
}
