import { setTimeout as sleep } from 'node:timers/promises';
import type { Freshness } from '../../src/shared/api/freshness.ts';
import { limits } from '../../src/shared/config.ts';
import type { Call, Input, Visitor } from './call.ts';
import { type Site, sign } from './site.ts';

/** A visitor who breaks a rule, and what every door must do about it. */
export interface Situation {
  readonly visitor: Visitor;
  /** Takes the visitor's right away, while its connections and watches are open. */
  readonly revoke?: () => Promise<unknown>;
  /** As in etcd, a watch outlasts the token by which it was opened. */
  readonly watchesGoOn?: true;
  /** The refusal is that of a token, which a service binding does not have. */
  readonly isAboutToken?: true;
  /** The rule spares root. */
  readonly isAboutGuests?: true;
  /** Replaces `refuses` at the doors of the bridge. */
  readonly bridgeRefuses?: (call: Call) => boolean;
  readonly input?: Partial<Input>;
  /** Replaces parts of what the near reads ask for. */
  readonly freshness?: Freshness;
  /** A watch must deliver this many events of the keys, although no read could return them. */
  readonly history?: number;
  /** The rule refuses one of several calls that are sent together. */
  readonly isBurst?: true;
  /** The calls that the rule refuses. It must not refuse any other. */
  readonly refuses: (call: Call) => boolean;
  readonly refusal: RegExp;
}

type Arrange = (site: Site) => Promise<Situation>;

const either = (a: RegExp, b: RegExp) => new RegExp(`${a.source}|${b.source}`);

const NO_USER = /user name is empty|[Ii]nsufficient credentials|HTTP 401|user name is not set/;
const INVALID_TOKEN = /invalid auth token|[Ii]nsufficient credentials|HTTP 401/;
const DENIED = /permission denied|[Ii]nsufficient credentials|needs the role root|HTTP 40[13]/;
const UNAUTHENTICATED = /^(16|unauthenticated|HTTP 401) |invalid auth token/;
const ROLE_REFUSED = either(DENIED, UNAUTHENTICATED);
/** The bridge for gRPC passes a login to the own cluster, where the user is unknown. */
const NOT_ADMITTED = either(UNAUTHENTICATED, /authentication failed/);

/** Values of 1 MB: more than a response may have. */
const LARGE_VALUES = 26;

const everything = () => true;
const needsCaller = ({ needs }: Call) => needs !== 'nothing';
const needsPermission = ({ needs }: Call) => needs !== 'nothing' && needs !== 'user';
const isNear = (call: Call) => call.isNear === true;
const byMember = (call: Call) => !call.isAboutDeployment;

/** Members and gateways rely on a permission in the deployment's own cluster for this long. */
const forgotten = () => sleep(limits.clusterAccessMs);

/** A user of the own cluster, who may use a named one. */
async function sponsored(site: Site) {
  const { cluster } = await site.addCluster();
  const user = await site.addUser(`clusters/${cluster}`);
  return { name: user.name, visitor: { ...user, cluster, login: null } };
}

/** The same limit in the own cluster and in a named one. */
function inBoth(arrange: (site: Site, visitor: Visitor) => Promise<Situation>) {
  return {
    'the own cluster': async (site) => arrange(site, await site.addUser()),
    'a named cluster': async (site) => arrange(site, await site.addCluster()),
  } satisfies Record<string, Arrange>;
}

/** Rules about the caller. They leave the cluster as it is, so their tests run side by side. */
export const CALLER_RULES: Record<string, Record<string, Arrange>> = {
  'no token': {
    'the own cluster': async (site) => ({
      visitor: site.anonymous,
      refuses: needsCaller,
      refusal: NO_USER,
    }),
    'a named cluster': async (site) => ({
      visitor: { ...(await site.addCluster()), token: null },
      refuses: everything,
      refusal: NOT_ADMITTED,
    }),
  },
  'ended token': {
    async 'by a new password'(site) {
      const visitor = await site.addUser();
      const { name } = visitor;
      const revoke = async () => {
        await site.v3(visitor, 'auth/user/changepw', { name, password: 'new' });
        await site.v2(visitor, `PUT /auth/users/${name}`, { user: name, password: 'new' });
      };
      return {
        visitor,
        revoke,
        watchesGoOn: true,
        isAboutToken: true,
        refuses: needsCaller,
        refusal: INVALID_TOKEN,
      };
    },
    async 'for one cluster, by its expiry'(site) {
      const room = await site.addCluster();
      // As long as the wait of the users of a deployment, beside which this test runs.
      const token = await sign(room.cluster ?? '', 'app', limits.clusterAccessMs / 1_000 - 1);
      const expiry = forgotten();
      const visitor = { ...room, token };
      return { visitor, revoke: () => expiry, refuses: everything, refusal: NOT_ADMITTED };
    },
  },
  'deleted user': {
    async 'of the own cluster'(site) {
      const visitor = await site.addUser();
      const revoke = async () => {
        await site.v3(visitor, 'auth/user/delete', { name: visitor.name });
        await site.v2(visitor, `DELETE /auth/users/${visitor.name}`);
      };
      return { visitor, revoke, isAboutToken: true, refuses: needsCaller, refusal: INVALID_TOKEN };
    },
    async 'of the deployment, in a named cluster'(site) {
      const { name, visitor } = await sponsored(site);
      const revoke = () => site.v3(site.anonymous, 'auth/user/delete', { name }).then(forgotten);
      return { visitor, revoke, refuses: everything, refusal: NOT_ADMITTED };
    },
    async 'as whom a token for one cluster acts'(site) {
      const visitor = await site.addCluster();
      const revoke = () => site.v3(visitor, 'auth/user/delete', { name: 'app' });
      return { visitor, revoke, refuses: needsCaller, refusal: ROLE_REFUSED };
    },
  },
  'revoked permission': {
    async 'in the own cluster'(site) {
      const visitor = await site.addUser();
      const { name } = visitor;
      const revoke = async () => {
        await site.v3(visitor, 'auth/user/revoke', { name, role: name });
        await site.v2(visitor, `PUT /auth/users/${name}`, { user: name, revoke: [name] });
      };
      return { visitor, revoke, refuses: needsPermission, refusal: DENIED };
    },
    async 'for a named cluster'(site) {
      const { name, visitor } = await sponsored(site);
      const revoke = () =>
        site.v3(site.anonymous, 'auth/user/revoke', { name, role: name }).then(forgotten);
      return { visitor, revoke, refuses: everything, refusal: NOT_ADMITTED };
    },
    async 'in a named cluster'(site) {
      const visitor = await site.addCluster();
      const revoke = () => site.v3(visitor, 'auth/user/revoke', { name: 'app', role: 'app' });
      return { visitor, revoke, refuses: needsPermission, refusal: ROLE_REFUSED };
    },
  },
  'token of another cluster': {
    'in the own cluster': async (site) => ({
      visitor: { ...site.anonymous, token: await sign('room', 'root', 3_600) },
      refuses: needsCaller,
      refusal: INVALID_TOKEN,
    }),
    'in a named cluster': async (site) => ({
      visitor: { ...(await site.addCluster()), token: await sign('room', 'root', 3_600) },
      refuses: everything,
      refusal: NOT_ADMITTED,
    }),
    'of a user of the own cluster': async (site) => ({
      visitor: { ...(await site.addCluster()), token: (await site.addUser()).token },
      refuses: everything,
      refusal: NOT_ADMITTED,
    }),
  },
  'bad freshness': {
    'an excessive bound': async (site) => ({
      visitor: await site.addUser(),
      freshness: { maxStalenessMs: 60_001 },
      refuses: isNear,
      refusal: /^(3|invalid_argument|HTTP 400) .*from 0 to 60000/,
    }),
    'a floor of another cluster': async (site) => ({
      visitor: await site.addUser(),
      freshness: { minRevision: { clusterId: '1', revision: 1 } },
      refuses: isNear,
      refusal: /from another cluster/,
    }),
  },
  'token of a deleted cluster': {
    async 'in a new cluster of its name'(site) {
      const room = await site.addCluster();
      const name = room.cluster ?? '';
      const revoke = async () => {
        await site.request(room, 'DELETE ');
        await site.addCluster(name);
      };
      const visitor = { ...room, token: await sign(name, 'root', 3_600) };
      return { visitor, revoke, refuses: everything, refusal: NOT_ADMITTED };
    },
  },
};

/** Limits of a cluster. Their tests run in this order, because each leaves its state behind. */
export const LIMIT_RULES: Record<string, Record<string, Arrange>> = {
  'rate limit': {
    async 'a named cluster'(site) {
      const visitor = await site.addCluster(undefined, { requests_per_second: 1 });
      const refusal = /too many requests for this cluster/;
      return { visitor, isBurst: true, refuses: byMember, refusal };
    },
  },
  "guests' share of leases": {
    async 'a named cluster'(site) {
      const bytes = 128_000;
      const visitor = await site.addCluster(undefined, { bytes });
      // The share is a quarter, and the leases of root count too.
      for (let count = 0; count < bytes / limits.leaseBytes / 4; count += 50) {
        const grant = () => site.v3(visitor, 'lease/grant', { TTL: 3_600 });
        await Promise.all(Array.from({ length: 50 }, grant));
      }
      // The table's proclamation names no living lease, so its write counts as a new one.
      const refuses = ({ name }: Call) => /lease\/(grant|hold)$|proclaim$/.test(name);
      return { visitor, isAboutGuests: true, refuses, refusal: /too many requests/ };
    },
  },
  size: {
    'the own cluster': async (site) => ({
      visitor: await site.addUser(),
      input: { padding: 'x'.repeat(limits.messageBytesMax) },
      refuses: (call) => call.hasContent,
      // The server may close the connection while the client still sends.
      refusal: /larger than max|too large|^(HTTP )?4(13|31) |closed with 1009|EPIPE|ECONNRESET/,
    }),
  },
  'memory budget': inBoth(async (site, visitor) => {
    const value = 'x'.repeat(1_000_000);
    for (let i = 0; i < LARGE_VALUES; i++) {
      await site.v3(visitor, 'kv/put', { key_utf8: `app/large/${i}`, value_utf8: value });
      if (site.name !== 'deployed') continue;
      await site.v2(visitor, `PUT /keys/app/large/${i}`, new URLSearchParams({ value }));
    }
    const refusal = /too large/;
    const input = { prefix: 'app/large/' };
    const history = visitor.cluster === null ? LARGE_VALUES : 0;
    const refuses = (call: Call) => call.reads === true;
    // The bridge joins a large range from a stream.
    const bridgeRefuses = (call: Call) => refuses(call) && call.name !== '/v3/kv/range';
    return { visitor, input, history, refuses, bridgeRefuses, refusal };
  }),
  learner: inBoth(async (site, visitor) => ({
    visitor: await site.addLearner(visitor),
    refuses: (call) => !call.onLearner,
    refusal: /not supported for learner/,
  })),
  quota: inBoth(async (site, visitor) => {
    // Each read would carry the megabytes of the memory budget's row.
    await site.v3(visitor, 'kv/deleterange', {
      key: btoa('app/large/'),
      range_end: btoa('app/large0'),
    });
    await site.v3(visitor, 'maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' });
    const refusal = /space exceeded/;
    return { visitor, refuses: (call) => call.grows === true, refusal };
  }),
};
