import { clusterUrl, headersOf } from '../system/doors/door.ts';
import { type Call, type Input, type OpenDoor, SERVED, type Traits, type Visitor } from './call.ts';

/** The doors that are plain HTTP routes. */

/** The HTTP method and the path, where `*` is the prefix of the keys; and the body, if any. */
type Route = readonly [request: string, traits: Traits, body?: (input: Input) => string];

const padded = (text: string) => (input: Input) => text + input.padding;
/** These routes take a body of any length that the gateway reads. */
const long = (text: string) => (input: Input) => text + input.padding.repeat(5);
/** As in etcd, a learner serves all of v2. */
const own: Traits = { needs: 'keys', onLearner: true };
const root: Traits = { needs: 'root', onLearner: true };

const V2: readonly Route[] = [
  ['GET /v2/keys/*?recursive=true', { ...own, reads: true }],
  ['GET /v2/keys/*?recursive=true&quorum=true', { ...own, reads: true }],
  ['GET /v2/keys/*?recursive=true&wait=true&waitIndex=1', own],
  ['PUT /v2/keys/*key', { ...own, grows: true }, padded('value=')],
  ['POST /v2/keys/*queue', { ...own, grows: true }, padded('value=')],
  ['DELETE /v2/keys/*absent', own],
  ['DELETE /v2/members/1', root],
  ['GET /v2/auth/users', root],
  ['DELETE /v2/auth/roles/unknown', root],
];

/** A page becomes shorter, so it is never too large. */
const KEYS: readonly Route[] = [
  ['GET /v3/keys/*key', { needs: 'keys' }],
  ['GET /v3/keys/*?prefix', { needs: 'keys' }],
  ['PUT /v3/keys/*key', { needs: 'keys', grows: true }, padded('value')],
  ['PUT /v3/keys/*timed?ttl=600', { needs: 'keys', grows: true }, padded('value')],
  ['DELETE /v3/keys/*absent', { needs: 'keys' }],
  ['DELETE /v3/keys/*absent/?prefix', { needs: 'keys' }],
];

const operator: Traits = { needs: 'operator', isAboutDeployment: true, onLearner: true };

/** The routes of one cluster. */
const OPERATOR: readonly Route[] = [
  ['GET /backups', operator],
  ['GET /snapshot', operator],
  ['GET /restore', operator],
  [`POST /restore?step=write&id=${'0'.repeat(32)}`, operator, long('')],
];

/** The routes of a deployment for its named clusters. No credential of the test opens `other`. */
const ADMINISTRATION: readonly Route[] = [
  ['GET /clusters', operator],
  ['GET /clusters/other', operator],
  ['PUT /clusters/other', operator, long('{}')],
  ['PATCH /clusters/other', operator, long('{"limits":{}}')],
  ['POST /clusters/other/copy', operator, long('{"to":"other"}')],
  ['DELETE /clusters/absent', operator],
  ['DELETE /clusters/absent/backups', operator],
];

export function v2(visitor: Visitor): OpenDoor {
  const { login } = visitor;
  const basic = login === null ? {} : { authorization: `Basic ${btoa(login)}` };
  const headers = { ...headersOf(visitor), ...basic };
  return doorOf(V2.map((route) => callOf(clusterUrl(visitor), headers, route)));
}

export function keysAtUrls(visitor: Visitor): OpenDoor {
  return doorOf(KEYS.map((route) => callOf(clusterUrl(visitor), headersOf(visitor), route)));
}

export function operatorRoutes(visitor: Visitor): OpenDoor {
  const pinned = headersOf({ ...visitor, member: visitor.member ?? 'm1' });
  return doorOf([
    ...OPERATOR.map((route) => callOf(clusterUrl(visitor), pinned, route)),
    ...ADMINISTRATION.map((route) => callOf(visitor.url, headersOf(visitor), route)),
  ]);
}

function doorOf(calls: readonly Call[]): OpenDoor {
  return { calls, close() {} };
}

function callOf(url: string, given: Record<string, string>, [name, traits, body]: Route): Call {
  const [method = '', path = ''] = name.split(' ');
  const headers = { ...given, 'content-type': 'application/x-www-form-urlencoded' };
  const send = async (input: Input): Promise<string> => {
    const init = {
      method,
      headers,
      body: body?.(input) ?? null,
      signal: AbortSignal.timeout(60_000),
    };
    const response = await fetch(url + path.replace('*', input.prefix), init);
    const text = await response.text();
    return response.ok ? SERVED : `HTTP ${response.status} ${text.trim()}`;
  };
  return { ...traits, name, hasContent: body !== undefined, send };
}
