import {
  isOwnerUrl,
  OWNER_CHALLENGE,
  OWNER_LINE,
  OWNER_LINE_HONO,
  OWNER_PATH,
  OWNER_PATTERN,
} from '../shared/api/owner_route.ts';
import { Exit, Failure } from './failure.ts';
import { visible } from './output.ts';
import type { Target } from './target.ts';

/** Long enough for a Worker's cold start. The command has failed already. */
const PROBE_MS = 3_000;

/** How much of an app's response an error shows. */
const SHOWN_CHARS = 60;

/** Null if nothing responds. */
async function get({ fetch }: Target, url: string, headers = {}) {
  try {
    const response = await fetch(url, { headers, signal: AbortSignal.timeout(PROBE_MS) });
    const challenge = response.headers.get('www-authenticate');
    return { status: response.status, challenge, text: await response.text() };
  } catch {
    return null;
  }
}

/** The owner's route of the Worker at this URL, or null. The request wakes no cluster. */
export async function findOwnerRoute(target: Target, url: string): Promise<string | null> {
  const route = isOwnerUrl(url) ? url : new URL(OWNER_PATH, url).href;
  return (await get(target, `${route}/version`))?.challenge === OWNER_CHALLENGE ? route : null;
}

/**
 * Checks the token at the owner's route, also while no member responds.
 * @returns whether the Worker has responded @throws Failure
 */
export async function checkOwner(target: Target, route: string): Promise<boolean> {
  // Node refuses other characters in a header, or encodes them differently for each method.
  if (/[^ -~]/.test(target.access.token ?? '')) {
    const way = 'remove its line break, or set one from `openssl rand -hex 32`';
    throw new Failure(`the secret may have only printable ASCII characters: ${way}`, Exit.denied);
  }
  const reply = await get(target, `${route}/openapi.json`, target.tokenHeader);
  if (reply?.challenge !== OWNER_CHALLENGE) return reply !== null;
  const { message } = JSON.parse(reply.text) as { readonly message: string };
  throw new Failure(`${route}: ${message.replace(/^edgetcd: /, '')}`, Exit.denied);
}

/**
 * Finds out whether the endpoint is an app instead of a cluster. An app may respond with any status
 * and any text, so the error of a command does not tell.
 * @returns the way out; null if the endpoint is a cluster, or may be one that is down
 */
export async function adviceOnEndpoint(target: Target): Promise<Failure | null> {
  const [url = ''] = target.deploymentUrls;
  const { token } = target.access;
  const reply = await get(target, `${url}/version`, target.tokenHeader);
  if (reply === null || reply.status > 500 || reply.challenge === OWNER_CHALLENGE) return null;
  // A proxy in front of a cluster may pass on only POST. The command's own error then says more.
  if (reply.status === 405) return null;
  if (/"etcdserver"|"code":\d+,"message"|"message":"edgetcd: /.test(reply.text)) return null;
  // The gateway itself has responded, so the Worker is the standalone one.
  if (reply.status === 404 && isOwnerUrl(url) && !target.replies.areForeign) {
    return new Failure(
      `${url} does not exist: the standalone Worker has the owner's route once you set its secret ` +
        'EDGETCD_OPERATOR_TOKEN, unless ALLOW_NONE_AUTHENTICATION is yes. See ' +
        'node_modules/edgetcd/docs/operation/production.md',
    );
  }
  const route = await findOwnerRoute(target, url);
  if (route !== null) {
    const way = `its gateway is at ${route}: run \`npx edgetcd login ${route} --as prod --here\``;
    return new Failure(`${url} is an app, and ${way}`);
  }
  const said = `${reply.status} ${visible(reply.text.slice(0, SHOWN_CHARS).trim())}`.trim();
  const isGuarded = reply.status === 401 || reply.status === 403;
  const refusal = token === undefined ? 'wants a login, such as --token' : 'refuses the --token';
  const problem = isGuarded ? refusal : 'does not respond like an etcd server';
  const lines = [
    `${url} ${problem} (${said}): check --endpoints.`,
    "A Worker that embeds edgetcd needs the owner's route. Put this first in its fetch handler:",
    `  ${OWNER_LINE}`,
    'or, in Hono, before all other routes and middleware:',
    `  ${OWNER_LINE_HONO}`,
    '`gateway` is its `createGateway()`. See node_modules/edgetcd/docs/operation/production.md.',
    `If it has the line, its static assets may hide the route: add "${OWNER_PATTERN}" to assets.run_worker_first.`,
  ];
  return new Failure(lines.join('\n'), isGuarded ? Exit.denied : Exit.error);
}
