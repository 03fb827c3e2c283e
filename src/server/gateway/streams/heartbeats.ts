import type { CallContext } from '../../../shared/api/call.ts';
import { FRONT_HEADER } from '../../../shared/api/member_port.ts';
import { SIGNAL_FLAG } from '../../../shared/config/compatibility.ts';
import type { Settings } from '../options/gateway_config.ts';

/**
 * Chooses what a stream at one of etcd's routes gets while it is idle. etcd sends nothing, and some
 * of its clients fail at an empty line, so heartbeats are for those that ask. They do so in
 * Accept, which a page may send to any server without a preflight.
 * @param body the start of the request's body
 */
export function idlePolicy(
  request: Request,
  { sendsHeartbeats, sendsProbes }: Pick<Settings, 'sendsHeartbeats' | 'sendsProbes'>,
  body = '',
): Pick<CallContext, 'whenIdle'> {
  const [, asked] = /;\s*heartbeats=(true|false)\b/.exec(request.headers.get('accept') ?? '') ?? [];
  const wantsHeartbeats = asked
    ? asked === 'true'
    : sendsHeartbeats || isEarlierClient(request, body);
  if (wantsHeartbeats) return {};
  return { whenIdle: (sendsProbes ?? !reportsDeparture(request)) ? 'probe' : 'nothing' };
}

/**
 * Whether the member learns of the client's departure without a write. The Node front resets its
 * connection. Cloudflare's edge, which sets CF-Ray, fires the signal of the request.
 */
function reportsDeparture({ headers }: Request): boolean {
  if (headers.has(FRONT_HEADER)) return true;
  if (!headers.has('cf-ray') || typeof Cloudflare === 'undefined') return false;
  const flags = Cloudflare.compatibilityFlags;
  return flags[SIGNAL_FLAG] === true && flags['request_signal_passthrough'] === true;
}

/**
 * Our earlier clients do not ask, but take silence for a lost connection. They send no content
 * type but the default of `fetch`, and each of their watches has these two options.
 */
function isEarlierClient({ url, headers }: Request, body: string): boolean {
  const isText = headers.get('content-type')?.startsWith('text/plain');
  if (url.endsWith('/v3/election/observe')) return isText ?? false;
  const isUntyped = isText ?? true;
  return isUntyped && body.includes('"progress_notify":true') && body.includes('"fragment":true');
}
