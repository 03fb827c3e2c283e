import { secretProblem } from '../../../shared/api/auth/public_secrets.ts';
import {
  isRefusal,
  type KeysMethod,
  parseKeysRequest,
} from '../../../shared/api/v2/keys_request.ts';
import type { DiscoveryTarget } from '../../../shared/api/v2/v2_call.ts';
import { defaults } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { toHex } from '../../../shared/lib/bytes.ts';
import { hasSecret } from '../../gateway/calls/metrics_auth.ts';
import type { BodyBounds } from '../../gateway/http/body.ts';
import { CORS_HEADERS } from '../../gateway/http/cors.ts';
import { cleanPath, requestQuery } from '../../gateway/http/path.ts';
import { textError } from '../../gateway/http/responses.ts';
import type { Deployment } from '../../gateway/members/deployment.ts';
import type { DiscoverySettings } from '../../gateway/options/discovery_config.ts';
import { deliverCall, keysForm, openLongPoll, rejectMethod } from './v2_member_call.ts';

/**
 * The directory of the tokens among the v2 keys, so that they are also available below /v2/keys.
 */
const DIRECTORY = '/discovery';

type Target = 'new' | (DiscoveryTarget & { readonly path: string });

const METHODS = {
  directory: ['GET', 'HEAD'],
  size: ['GET', 'HEAD', 'PUT'],
  member: ['GET', 'HEAD', 'PUT'],
} as const;

/**
 * Which part of the discovery service a path names: `/new`, or the directory of a token and its
 * content, either at the root like the public service or among the keys. Null if it names none.
 */
export function discoveryTarget(path: string): Target | null {
  if (path === '/new') return 'new';
  const [, token, rest = ''] =
    /^(?:\/v2\/keys\/discovery)?\/([0-9a-f]{32})(?:\/(.*))?$/.exec(path) ?? [];
  if (token === undefined || cleanPath(path) !== path) return null;
  const part = rest === '' ? 'directory' : rest === '_config/size' ? 'size' : 'member';
  return { token, part, path: `${DIRECTORY}/${token}/${rest}` };
}

/**
 * Serves the discovery service for etcd's members and users of the public service. A token is a
 * secret: any client that knows it may read its directory and register there, with or without a
 * login. The operator decides which clients may create tokens.
 */
export async function answerDiscovery(
  request: Request,
  target: Target,
  site: Deployment,
  bounds: BodyBounds,
): Promise<Response> {
  const settings = must(site.settings.discovery, 'the service is on');
  if (target === 'new') return answerNew(request, settings, site);
  const { path, part, token } = target;
  const refused = rejectMethod(request, METHODS[part]);
  if (refused !== null) return refused;
  const isMaking = part === 'size' && request.method === 'PUT';
  const denied = isMaking ? deniedAccess(request, settings) : null;
  if (denied !== null) return denied;
  const method = request.method as KeysMethod;
  const body = await keysForm(request, bounds);
  const keys = parseKeysRequest(method, path, requestQuery(request), body);
  if (!isRefusal(keys) && keys.wait && !keys.quorum) {
    return openLongPoll(request, site, { request: keys, credentials: null, byToken: true });
  }
  const isRead = isRefusal(keys) || method === 'GET' || method === 'HEAD';
  const asked = { keys, target: { token, part }, ttlSeconds: settings.ttlSeconds };
  return deliverCall(request, site, { kind: 'discovery', request: asked }, isRead);
}

/** Creates a token for a new cluster and returns its URL as text. */
async function answerNew(
  request: Request,
  settings: DiscoverySettings,
  site: Deployment,
): Promise<Response> {
  const refused = rejectMethod(request, ['GET', 'PUT']) ?? deniedAccess(request, settings);
  if (refused !== null) return refused;
  const url = new URL(request.url);
  const token = toHex(crypto.getRandomValues(new Uint8Array(16)));
  const size = url.searchParams.get('size') ?? String(defaults.discoverySize);
  const form = `value=${encodeURIComponent(size)}`;
  const keys = parseKeysRequest('PUT', `${DIRECTORY}/${token}/_config/size`, '', form);
  const asked = { keys, target: { token, part: 'size' as const }, ttlSeconds: settings.ttlSeconds };
  const made = await deliverCall(request, site, { kind: 'discovery', request: asked }, false);
  if (made.status !== 201) return failedNew(made);
  const headers = {
    ...CORS_HEADERS,
    'Content-Type': 'text/plain; charset=utf-8',
    'Cache-Control': 'no-store',
  };
  return new Response(`${settings.publicUrl ?? url.origin}/${token}`, { headers });
}

/** The error text of the public service, with the reason. */
async function failedNew(answer: Response): Promise<Response> {
  const { message, cause } = (await answer.json()) as { message?: string; cause?: string };
  const reason = [message, cause].filter(Boolean).join(': ');
  const status = answer.status === 400 ? 400 : 503;
  return textError(status, `unable to generate token: ${reason}`);
}

function deniedAccess({ headers }: Request, { secret }: DiscoverySettings): Response | null {
  if (secret === null || hasSecret(headers, secret)) return null;
  const problem = secretProblem('EDGETCD_DISCOVERY_SECRET', secret);
  return textError(401, problem ?? 'a secret is required to make a discovery token', {
    'WWW-Authenticate': 'Bearer',
  });
}
