import { createHmac } from 'node:crypto';
import { type Gateway, NamedClusterSite, type Target } from '../testing/named_clusters.ts';

export const OPERATOR = 'the-secret-of-the-operator';
const KEY = 'the secret that signs the tokens for one cluster';

/** Which named clusters a credential opens, and what for. */
export interface Credential {
  readonly what: string;
  readonly token?: string;
  /** The embedding Worker chooses the cluster. */
  readonly target?: Target;
  readonly opens: (cluster: string) => boolean;
  /** It may also create, describe and delete the clusters that it opens. */
  readonly administers: boolean;
  /** It opens only the key `public` of the cluster guarded. */
  readonly isLimited?: boolean;
}

/** The clusters of the test. The last two do not exist at first. */
export const CLUSTERS = ['plain', 'guarded', 'asleep', 'deleted', 'never'] as const;

/** What the keys of a cluster hold, so that a response shows where it comes from. */
export function secretOf(cluster: string, key = 'private'): string {
  return `${key}-of-${cluster}!`;
}

const nobody = () => false;
const only = (name: string) => (cluster: string) => cluster === name;
const seconds = (ms: number): number => Math.floor(ms / 1_000);

export function post(body: object, token?: string): RequestInit {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return { method: 'POST', body: JSON.stringify(body), headers };
}

/** A deployment with named clusters and users. It records which objects a request contacts. */
export class IsolationSite {
  readonly contacts: string[] = [];
  readonly site: NamedClusterSite;
  readonly gateway: Gateway;

  constructor() {
    const variables = {
      ALLOW_NONE_AUTHENTICATION: '',
      EDGETCD_CLUSTERS: 'on',
      EDGETCD_OPERATOR_TOKEN: OPERATOR,
      EDGETCD_CLUSTER_KEY: KEY,
    };
    this.site = new NamedClusterSite(variables, ({ to }, deliver) => {
      this.contacts.push(to.name);
      return deliver();
    });
    this.gateway = this.site.openGateway();
  }

  /** Creates the clusters and the users. @returns every kind of credential */
  async prepare(): Promise<readonly Credential[]> {
    const users = await this.#addUsers();
    const roles = { reader: [{ permType: 'READ', key_utf8: 'public' }] };
    const ann = { password: 'secret', roles: ['reader'] };
    await this.#ask('/clusters/guarded', {
      ...post({ roles, users: { reader: { roles: ['reader'] }, ann } }, OPERATOR),
      method: 'PUT',
    });
    for (const cluster of CLUSTERS.slice(0, 4)) {
      for (const key_utf8 of ['private', 'public']) {
        const put = { key_utf8, value_utf8: secretOf(cluster, key_utf8) };
        await this.#ask(`/clusters/${cluster}/v3/kv/put`, post(put, OPERATOR));
      }
      const query = `prevExist=false&value=${secretOf(cluster)}`;
      await this.#ask(`/clusters/${cluster}/v2/keys/private?${query}`, {
        ...post({}, OPERATOR),
        method: 'PUT',
      });
    }
    await this.#ask('/clusters/deleted', { ...post({}, OPERATOR), method: 'DELETE' });
    for (const object of this.site.objectsOf('asleep')) object.end();
    const foreign = await this.#login('/clusters/guarded', 'ann', OPERATOR);
    return [
      { what: 'nothing', opens: nobody, administers: false },
      { what: 'the token of the operator', token: OPERATOR, opens: () => true, administers: true },
      { what: 'a guess', token: OPERATOR.slice(1), opens: nobody, administers: false },
      { what: 'a token of another cluster', token: foreign, opens: nobody, administers: false },
      ...users,
      ...this.#signedTokens(),
      ...CLUSTERS.map((cluster) => ({
        what: `the app, for ${cluster}`,
        // Without a role, a cluster with authentication asks for a user of its own.
        target: cluster === 'guarded' ? { cluster, role: 'root' } : { cluster },
        opens: only(cluster),
        administers: false,
      })),
      {
        what: 'the app, for a reader of guarded',
        target: { cluster: 'guarded', role: 'reader' },
        opens: only('guarded'),
        administers: false,
        isLimited: true,
      },
    ];
  }

  async #ask(path: string, init: RequestInit, target?: Target): Promise<string> {
    const response = await this.gateway.fetch(path, init, target);
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
    return text;
  }

  async #login(path: string, name: string, token?: string): Promise<string> {
    const login = post({ name, password: 'secret' }, token);
    const text = await this.#ask(`${path}/v3/auth/authenticate`, login);
    return (JSON.parse(text) as { readonly token: string }).token;
  }

  /** Users of the deployment's own cluster. */
  async #addUsers(): Promise<readonly Credential[]> {
    const call = (path: string, body: object) =>
      this.#ask(`/v3/auth/${path}`, post(body), { role: 'root' });
    const permissions = {
      root: null,
      one: { permType: 'READWRITE', key_utf8: 'clusters/plain' },
      some: { permType: 'WRITE', key_utf8: 'clusters/a', prefix: true },
      reading: { permType: 'READ', key_utf8: 'clusters/', prefix: true },
      none: { permType: 'READWRITE', key_utf8: 'other/', prefix: true },
    };
    for (const [name, perm] of Object.entries(permissions)) {
      await call('user/add', { name, password: 'secret' });
      await call('role/add', { name });
      if (perm !== null) await call('role/grant', { name, perm });
      await call('user/grant', { user: name, role: name });
    }
    await call('enable', {});
    const of = async (name: string, opens: Credential['opens']): Promise<Credential> => {
      const token = await this.#login('', name);
      return { what: `the user ${name}`, token, opens, administers: true };
    };
    return [
      await of('root', () => true),
      await of('one', only('plain')),
      await of('some', (cluster) => cluster.startsWith('a')),
      await of('reading', nobody),
      await of('none', nobody),
    ];
  }

  #signedTokens(): readonly Credential[] {
    const nowSeconds = seconds(this.site.clock.nowMs());
    const claims = { cluster: 'plain', role: 'root', iat: nowSeconds, exp: nowSeconds + 3_600 };
    const token = (what: string, text: string, cluster?: string): Credential => ({
      what: `a signed token ${what}`,
      token: text,
      opens: cluster === undefined ? nobody : only(cluster),
      administers: false,
    });
    const { exp: _, ...endless } = claims;
    return [
      ...CLUSTERS.map((cluster) => token(`for ${cluster}`, sign({ ...claims, cluster }), cluster)),
      {
        ...token(
          'for a reader',
          sign({ ...claims, cluster: 'guarded', role: 'reader' }),
          'guarded',
        ),
        isLimited: true,
      },
      token('that has expired', sign({ ...claims, exp: nowSeconds - 1 })),
      token('without an end', sign(endless)),
      token('without a role', sign({ ...claims, role: '' })),
      token('for no cluster', sign({ ...claims, cluster: '' })),
      token('of another key', sign(claims, 'HS256', `${KEY}.`)),
      token('without a signature', `${sign(claims, 'none').replace(/[^.]*$/, '')}`),
      token('of the algorithm none', sign(claims, 'none')),
    ];
  }
}

function sign(claims: object, alg = 'HS256', key = KEY): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const text = `${part({ alg, typ: 'JWT' })}.${part(claims)}`;
  return `${text}.${createHmac('sha256', key).update(text).digest('base64url')}`;
}
