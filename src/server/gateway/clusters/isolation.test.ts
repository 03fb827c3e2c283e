import fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import {
  CLUSTERS,
  type Credential,
  IsolationSite,
  post,
  secretOf,
} from '../../../../test/support/gateway/isolation.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import type { SocketEnd } from '../../../testing/platform/web_socket.ts';

/**
 * Random calls with every kind of credential to clusters that exist, sleep, were deleted or never
 * existed. A client without a permission gets the same response for every name, and no object of a
 * cluster is contacted. Every other response has only what belongs to the cluster of its path.
 * `npm run hunt` continues with other seeds.
 */
const CALLS = cases(600);

const ALL = { key: 'AA==', range_end: 'AA==' };
const HISTORY = { create_request: { ...ALL, start_revision: '1' } };
const UPGRADE = { headers: { upgrade: 'websocket' } };
const EVENTS = { headers: { accept: 'text/event-stream' } };
const binary = (type: string, bytes: readonly number[]): RequestInit => ({
  method: 'POST',
  headers: { 'content-type': type },
  body: Uint8Array.from(bytes),
});
/** RangeRequest{key: "\0", range_end: "\0"} in protobuf. */
const RANGE = [10, 1, 0, 18, 1, 0];

/** The routes below a cluster. */
const ROUTES: readonly (readonly [path: string, init?: RequestInit])[] = [
  ...[ALL, { ...ALL, serializable: true }].map((body) => ['/v3/kv/range', post(body)] as const),
  ['/v3beta/kv/range?utf8=true', post(ALL)],
  ['/v3/kv/txn', post({ success: [{ request_range: ALL }] })],
  ['/v3/kv/deleterange', post({ key_utf8: 'nothing' })],
  ['/v3/kv/put', post({ key_utf8: 'other' })],
  ['/v3/watch', post(HISTORY)],
  ['/v3/watch', UPGRADE],
  ['/v3/kv/range', UPGRADE],
  ['/v3/session', UPGRADE],
  ['/v3/watch?key=AA==&range_end=AA==&start_revision=1', EVENTS],
  ['/v3/lease/grant', post({ TTL: '60' })],
  ['/v3/lease/leases', post({})],
  ['/v3/election/leader', post({ name_utf8: 'president' })],
  ['/v3/auth/status', post({})],
  ['/v3/auth/user/list', post({})],
  ['/v3/auth/authenticate', post({ name: 'ann', password: 'secret' })],
  ['/v3/cluster/member/list', post({})],
  ...['status', 'hash', 'snapshot'].map((n) => [`/v3/maintenance/${n}`, post({})] as const),
  ['/etcdserverpb.KV/Range', binary('application/proto', RANGE)],
  ['/etcdserverpb.KV/Range', binary('application/grpc-web', [0, 0, 0, 0, 6, ...RANGE])],
  ...['/v2/keys?recursive=true', '/v2/members', '/v2/stats/store'].map((path) => [path] as const),
  ['/%76%32/keys?recursive=true'],
  ['/v2/keys/other', { method: 'PUT', body: 'value=1' }],
  ...['/version', '/health', '/livez', '/readyz', '/metrics'].map((path) => [path] as const),
  ...['/members', '/backups', '/restore', '/snapshot', '/raft', '/', '/nothing'].map(
    (path) => [path] as const,
  ),
  ['/clusters'],
  ...CLUSTERS.map((name) => [`/clusters/${name}/v3/kv/range`, post(ALL)] as const),
  ['/v3/kv/range', { method: 'OPTIONS' }],
  ['/health', { method: 'HEAD' }],
];

/** Routes whose response has all keys. Streams may send them later. */
const READS = new Set(ROUTES.slice(0, 4));
/** The clusters that exist during the whole test. */
const KEPT: readonly string[] = CLUSTERS.slice(0, 3);

const COPY = 'a-copy';

/** The routes of the cluster as a whole. */
const LIFE: readonly (readonly [path: string, init?: RequestInit])[] = [
  ['', {}],
  ['', { method: 'PUT', body: '{}' }],
  ['', { method: 'PATCH', body: '{"limits":{"watchers":100}}' }],
  ['', { method: 'DELETE' }],
  ['', { method: 'POST' }],
  ['/copy', post({ to: COPY })],
];

/** Where a client can put its token. */
const CARRIERS: readonly ((token: string) => Record<string, string>)[] = [
  (token) => ({ authorization: `Bearer ${token}` }),
  (token) => ({ authorization: token }),
  (token) => ({ 'grpc-metadata-token': token }),
  (token) => ({ 'sec-websocket-protocol': `Bearer, ${token}` }),
  (token) => ({ cookie: `token=${token}` }),
];

interface Call {
  readonly credential: Credential;
  readonly cluster: string;
  readonly route: readonly [path: string, init?: RequestInit];
  readonly carrier: (token: string) => Record<string, string>;
}

const here = new IsolationSite();
let credentials: readonly Credential[] = [];

beforeAll(async () => {
  credentials = await here.prepare();
});
afterAll(() => here.site.close());

interface Answer {
  readonly status: number;
  readonly headers: readonly (readonly [string, string])[];
  readonly text: string;
}

async function send({ credential, cluster, route, carrier }: Call): Promise<Answer> {
  const { token, target } = credential;
  const [path, init = {}] = route;
  const headers = { ...(init.headers as object), ...(token === undefined ? {} : carrier(token)) };
  // The app may pass on a path that names another cluster than its own.
  const place = target?.cluster === cluster ? '' : `/clusters/${cluster}`;
  const response = await here.gateway.fetch(place + path, { ...init, headers }, target);
  return {
    status: response.status,
    headers: [...response.headers],
    text: response.webSocket ? await talk(response.webSocket) : await start(response),
  };
}

const pause = (ms: number) => new Promise<null>((resolve) => setTimeout(() => resolve(null), ms));

/** The body; of an open stream what arrives at first. */
async function start({ body }: Response): Promise<string> {
  if (body === null) return '';
  const reader = body.getReader();
  const chunks: Uint8Array[] = [];
  for (;;) {
    const next = await Promise.race([reader.read(), pause(50)]).catch(() => null);
    if (next === null || next.done) break;
    chunks.push(next.value);
  }
  void reader.cancel().catch(() => {});
  return Buffer.concat(chunks).toString('latin1');
}

/** What a member sends on a WebSocket after a request for all keys. */
async function talk(webSocket: WebSocket): Promise<string> {
  const socket = webSocket as unknown as SocketEnd;
  let text = '';
  socket.addEventListener('message', (event) => {
    const { data } = event as unknown as { readonly data: string | ArrayBuffer };
    text += typeof data === 'string' ? data : Buffer.from(data).toString('latin1');
  });
  socket.accept();
  socket.send(JSON.stringify({ ...HISTORY, ...ALL }));
  await pause(50);
  socket.close();
  return text;
}

/** The values in the response that tell where they come from, also if they are in base64. */
function secretsIn({ text, headers }: Answer): string[] {
  const encoded = text.match(/[\w+/=]{8,}/g) ?? [];
  const decoded = encoded.map((part) => Buffer.from(part, 'base64').toString('latin1'));
  const all = [text, JSON.stringify(headers), ...decoded].join('\n');
  return [...new Set(all.match(/(private|public)-of-\w+!/g))].sort();
}

/** The named clusters whose objects were contacted. */
function contacted(): string[] {
  const names = here.contacts.splice(0).map((name) => /^edgetcd\/clusters\/(.+)$/.exec(name)?.[1]);
  return [...new Set(names.flatMap((name) => (name ? [name.replace(/\/m\d$/, '')] : [])))];
}

let names = 0;

/** @param mayUse whether the credential opens the route of the cluster */
async function check(call: Call, mayUse: boolean): Promise<void> {
  const { credential, cluster, route } = call;
  here.contacts.length = 0;
  const answer = await send(call);
  // The gateway looks for the cluster that the app has chosen, whatever the path names.
  const sought = credential.target ? [credential.target.cluster, 'directory'] : [];
  const contacts = contacted().filter((name) => !sought.includes(name));
  const shown = JSON.stringify([credential.what, cluster, route, answer, contacts]);
  expect(answer.text, shown).not.toContain(ERRORS.internal[1]);
  if (mayUse) {
    const foreign = contacts.filter((name) => ![cluster, 'directory', COPY].includes(name));
    const own = ['private', 'public'].map((key) => secretOf(cluster, key));
    const visible = credential.isLimited ? own.slice(1) : own;
    const others = secretsIn(answer).filter((secret) => !visible.includes(secret));
    expect([others, foreign], shown).toEqual([[], []]);
    const isComplete = READS.has(route) && KEPT.includes(cluster) && !credential.isLimited;
    if (isComplete) expect(secretsIn(answer), shown).toEqual(own);
    return;
  }
  expect([secretsIn(answer), contacts], shown).toEqual([[], []]);
  // A signed token for this cluster is rejected for another reason than others.
  if (credential.opens(cluster) && !credential.administers) {
    expect(answer.status, shown).toBe(403);
    return;
  }
  const other = await send({ ...call, cluster: `unknown-${++names}` });
  expect(answer, shown).toEqual(other);
}

it('a client sees nothing of the clusters that its credential does not open', async () => {
  const calls = fc.record({
    credential: fc.constantFrom(...credentials),
    cluster: fc.constantFrom<string>(...CLUSTERS),
    route: fc.constantFrom(...ROUTES),
    carrier: fc.constantFrom(...CARRIERS),
  });
  const held = fc.asyncProperty(calls, (call) => check(call, call.credential.opens(call.cluster)));
  await fc.assert(held, { numRuns: CALLS, endOnFailure: true });
}, 120_000);

it('a client learns nothing from the life cycle of clusters that it may not change', async () => {
  const calls = fc.record({
    credential: fc.constantFrom(...credentials.filter(({ target }) => target === undefined)),
    cluster: fc.constantFrom<string>(...CLUSTERS),
    route: fc.constantFrom(...LIFE),
    carrier: fc.constantFrom(...CARRIERS),
  });
  const held = fc.asyncProperty(calls, (call) => {
    const { credential, cluster, route } = call;
    const names = route[0] === '/copy' ? [cluster, COPY] : [cluster];
    return check(call, credential.administers && names.every(credential.opens));
  });
  await fc.assert(held, { numRuns: CALLS / 4, endOnFailure: true });
}, 120_000);

it('a client lists only clusters that its credential opens', async () => {
  const rejections = new Set<string>();
  for (const prefix of ['', 'a', 'asleep', 'plain', 'unknown']) {
    for (const credential of credentials.filter(({ target }) => target === undefined)) {
      const { token = '', administers, opens } = credential;
      here.contacts.length = 0;
      const headers = { authorization: `Bearer ${token}` };
      const response = await here.gateway.fetch(`/clusters?prefix=${prefix}`, { headers });
      const text = await response.text();
      // Whoever opens one cluster of another name with the prefix, opens all.
      if (administers && opens(`${prefix}~`)) {
        const { clusters } = JSON.parse(text) as { readonly clusters: { readonly name: string }[] };
        expect(clusters.filter(({ name }) => !name.startsWith(prefix))).toEqual([]);
      } else {
        expect(contacted()).toEqual([]);
        rejections.add(JSON.stringify([response.status, [...response.headers], text]));
      }
    }
  }
  expect(rejections.size).toBe(1);
});
