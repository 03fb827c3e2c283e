import { SignJWT } from 'jose';
import { beforeAll, describe, vi } from 'vitest';
import { createGateway as linked } from '../../src/build/node_entry.ts';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { createGateway } from '../../src/server/gateway/app.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import type { ClusterClock } from '../../src/testing/clock.ts';
import type { Cluster } from '../../src/testing/index.ts';
import { ALL_CASES } from '../support/cases.ts';
import { clientSuite } from '../support/client/suite.ts';
import { builtModule } from '../support/testing/build.ts';

/** The client's suite in every way to reach a cluster, with every kind of credential. */

const { createCluster } = await builtModule();

const KEY = 'a secret of more than thirty-two bytes';
const OPERATOR = 'an/operator+token==';
const ROOT = { username: 'root', password: 'the password of root' };
const CLOSED = {
  ALLOW_NONE_AUTHENTICATION: '',
  ETCD_ROOT_PASSWORD: ROOT.password,
  EDGETCD_OPERATOR_TOKEN: OPERATOR,
  EDGETCD_CLUSTER_KEY: KEY,
};
const JWT = { ...CLOSED, ETCD_AUTH_TOKEN: 'jwt,sign-method=HS256,priv-key=$EDGETCD_CLUSTER_KEY' };
const WITH_USERS = {
  EDGETCD_CLUSTER_TEMPLATE: JSON.stringify({ users: { root: { password: ROOT.password } } }),
};

const signed = () =>
  new SignJWT({ cluster: 'suite', role: 'root', sub: 'ann' })
    .setProtectedHeader({ alg: 'HS256' })
    .setIssuedAt()
    .setExpirationTime('1h')
    .sign(utf8(KEY));

interface Credential {
  readonly variables?: Readonly<Record<string, string>>;
  readonly options?: Pick<EtcdOptions, 'auth' | 'cluster'>;
  /** The word of the embedding Worker. */
  readonly target?: { readonly cluster?: string; readonly role: string };
}

const named = (auth?: EtcdOptions['auth']) => ({ cluster: 'suite', ...(auth && { auth }) });

const CREDENTIALS: Readonly<Record<string, Credential>> = {
  'own cluster, no credential': {},
  'own cluster, a password': { variables: CLOSED, options: { auth: ROOT } },
  'own cluster, a password and JWTs': { variables: JWT, options: { auth: ROOT } },
  'own cluster, a role': { variables: CLOSED, target: { role: 'root' } },
  'named cluster, no credential': { options: named() },
  'named cluster, its own user': { variables: WITH_USERS, options: named(ROOT) },
  'named cluster, a user of the deployment': { variables: CLOSED, options: named(ROOT) },
  'named cluster, the operator': { variables: CLOSED, options: named({ token: OPERATOR }) },
  'named cluster, a signed token': { variables: CLOSED, options: named({ token: signed }) },
  'named cluster, a role': { variables: CLOSED, target: { cluster: 'suite', role: 'root' } },
};

type Work = (...input: unknown[]) => Promise<unknown>;
type Way = (cluster: Cluster, credential: Credential) => Etcd;

/** A service binding to the Worker, or to an app that passes its requests on with a role. */
const through =
  (transport: Pick<EtcdOptions, 'transport'>): Way =>
  ({ clock, env }, { options, target }) =>
    new Etcd({ ...options, ...transport, clock, binding: linked().binding(env, target) });

const WAYS: Readonly<Record<string, Way>> = {
  requests: through({ transport: 'fetch' }),
  'a session': through({ transport: 'session' }),
  'requests and a socket for watches': through({}),
  'gateway.binding': ({ clock, env }, { options, target }) => {
    const binding = createGateway().binding(env, target);
    // Node's own Response cannot carry a WebSocket.
    return new Etcd({ ...options, transport: 'fetch', clock, binding });
  },
};

/** Each way once, in both kinds of cluster. */
const QUICK = [
  'requests: own cluster, no credential',
  'a session: named cluster, a signed token',
  'requests and a socket for watches: named cluster, no credential',
  'gateway.binding: own cluster, a role',
];

for (const [way, open] of Object.entries(WAYS)) {
  for (const [kind, credential] of Object.entries(CREDENTIALS)) {
    const name = `${way}: ${kind}`;
    if (!ALL_CASES && !QUICK.includes(name)) continue;
    describe(name, () => {
      let cluster: Cluster;
      beforeAll(async () => {
        const members = credential.variables ? 1 : 3;
        cluster = await createCluster({ members, variables: credential.variables ?? {} });
        // The client signs and the gateway verifies outside of the cluster, whose time must wait.
        const spies = (['importKey', 'sign', 'verify', 'digest'] as const).map((method) => {
          const real = crypto.subtle[method].bind(crypto.subtle) as Work;
          const work: Work = (...input) => (cluster.clock as ClusterClock).during(real(...input));
          return vi.spyOn(crypto.subtle, method).mockImplementation(work as never);
        });
        return () => {
          for (const spy of spies) spy.mockRestore();
          return cluster.close();
        };
      });
      const pass = (ms: number) => cluster.clock.advance(ms);
      clientSuite(way, () => open(cluster, credential), pass);
    });
  }
}
