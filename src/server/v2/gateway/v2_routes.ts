import {
  isRefusal,
  type KeysMethod,
  parseKeysRequest,
} from '../../../shared/api/v2/keys_request.ts';
import type { V2Call } from '../../../shared/api/v2/v2_call.ts';
import type { BodyBounds } from '../../gateway/http/body.ts';
import { unrouted } from '../../gateway/http/not_found.ts';
import { cleanPath, requestQuery } from '../../gateway/http/path.ts';
import { textError } from '../../gateway/http/responses.ts';
import type { Deployment } from '../../gateway/members/deployment.ts';
import { basicCredentials } from './basic_credentials.ts';
import { answerDiscovery, discoveryTarget } from './discovery_routes.ts';
import { deliverCall, keysForm, openLongPoll, readBody, rejectMethod } from './v2_member_call.ts';

const KEYS = ['HEAD', 'GET', 'PUT', 'POST', 'DELETE'] as const;

/** The paths of etcd's v2 API other than keys: the methods of each, in the order of Allow. */
const FIXED: Readonly<Record<string, readonly [methods: readonly string[], call: V2Call]>> = {
  '/v2/machines': [['GET', 'HEAD'], { kind: 'machines' }],
  '/v2/stats/self': [['GET'], { kind: 'stats', of: 'self' }],
  '/v2/stats/leader': [['GET'], { kind: 'stats', of: 'leader' }],
  '/v2/stats/store': [['GET'], { kind: 'stats', of: 'store' }],
};

const MEMBERS = ['GET', 'POST', 'DELETE', 'PUT'];
const ACCOUNTS = ['GET', 'PUT', 'DELETE'];

/** Serves a request under /v2/ like etcd's client port with --enable-v2. */
export async function answerV2(
  request: Request,
  path: string,
  site: Deployment,
  bounds: BodyBounds,
): Promise<Response> {
  if (cleanPath(path) !== path) return unrouted(request, path);
  const { discovery, v2 } = site.settings;
  const target = discovery === null ? null : discoveryTarget(path);
  if (target !== null) return answerDiscovery(request, target, site, bounds);
  // While the v2 API is disabled, its paths do not exist.
  if (!v2) return unrouted(request, path);
  const keys = below(path, '/v2/keys');
  if (keys !== null) return answerKeys(request, keys, site, bounds);
  const fixed = FIXED[path];
  if (fixed !== undefined) {
    const [methods, call] = fixed;
    return rejectMethod(request, methods) ?? deliverCall(request, site, call, true);
  }
  const members = below(path, '/v2/members');
  if (members !== null) return answerAdmin(request, 'members', members, MEMBERS, site, bounds);
  const accounts = below(path, '/v2/auth');
  if (accounts === null || !/^(enable$|(users|roles)(\/|$))/.test(accounts)) {
    return textError(404, '404 page not found');
  }
  const isList = /^(users|roles)\/?$/.test(accounts);
  return answerAdmin(request, 'auth', accounts, isList ? ['GET'] : ACCOUNTS, site, bounds);
}

async function answerKeys(
  request: Request,
  path: string,
  site: Deployment,
  bounds: BodyBounds,
): Promise<Response> {
  const refused = rejectMethod(request, KEYS);
  if (refused !== null) return refused;
  const method = request.method as KeysMethod;
  const body = await keysForm(request, bounds);
  const keys = parseKeysRequest(method, path, requestQuery(request), body);
  if (isRefusal(keys) || !keys.wait || keys.quorum) {
    const isRead = isRefusal(keys) || method === 'GET' || method === 'HEAD';
    return deliverCall(request, site, { kind: 'keys', request: keys }, isRead);
  }
  return openLongPoll(request, site, {
    request: keys,
    credentials: basicCredentials(request.headers),
  });
}

async function answerAdmin(
  request: Request,
  kind: 'members' | 'auth',
  rest: string,
  methods: readonly string[],
  site: Deployment,
  bounds: BodyBounds,
): Promise<Response> {
  const refused = rejectMethod(request, methods);
  if (refused !== null) return refused;
  const { method } = request;
  const body = method === 'PUT' || method === 'POST' ? await readBody(request, bounds) : '';
  const header = request.headers.get('content-type') ?? '';
  const call: V2Call = { kind, request: { method, rest, contentType: header, body } };
  return deliverCall(request, site, call, method === 'GET');
}

/** The path below a prefix, without the slash between them; null for any other path. */
function below(path: string, prefix: string): string | null {
  if (path === prefix) return '';
  return path.startsWith(`${prefix}/`) ? path.slice(prefix.length + 1) : null;
}
