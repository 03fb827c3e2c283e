import type { Continent } from '../../shared/api/placement/round_trips.ts';
import { platformLimits } from '../../shared/config/platform.ts';
import { within } from '../../shared/lib/timers.ts';
import { override } from './override.ts';

/**
 * The request as Cloudflare passes it to a Worker.
 * @param placement where the Worker runs, if not near its visitor
 */
export function atTheEdge(
  sent: Request,
  continent: Continent,
  placement: Continent | null,
): Request {
  const url = new URL(sent.url);
  const path = url.pathname.replace(/\/{2,}/g, '/');
  // Usually not a new Request, which would lose the signal that the client has disconnected.
  let request = sent;
  if (path !== url.pathname) {
    console.warn(`Cloudflare merges the slashes of ${url.pathname}: write %2F in a key`);
    request = new Request(url.origin + path + url.search, sent);
  }
  if (placement !== null) {
    const headers = new Headers(request.headers);
    headers.set('cf-placement', `remote-${DATA_CENTRES[placement]}`);
    override(request, { headers });
  }
  // The local runtime's coordinates would count before the continent.
  const cf = { ...sent.cf, continent, latitude: undefined, longitude: undefined };
  return override(request, { cf });
}

const DATA_CENTRES: Readonly<Record<Continent, string>> = {
  AF: 'JNB',
  AS: 'SIN',
  EU: 'FRA',
  NA: 'IAD',
  OC: 'SYD',
  SA: 'GRU',
};

/**
 * Serves a request whose `waitUntil` ends some time after the response. The runtime then drops
 * what remains of the request.
 */
export async function withEndOfWaitUntil(
  context: Pick<ExecutionContext, 'waitUntil'>,
  serve: () => Response | Promise<Response>,
): Promise<Response> {
  const waitUntil = context.waitUntil.bind(context);
  let respond = () => {};
  const responded = new Promise<void>((resolve) => {
    respond = resolve;
  });
  const bounded = async (work: Promise<unknown>) => {
    await Promise.race([work, responded]);
    if ((await within(platformLimits.waitUntilMs, work)) !== 'late') return;
    console.warn('the platform cancels a task of waitUntil() that outlasts its response by 30 s');
  };
  override(context, { waitUntil: (work: Promise<unknown>) => waitUntil(bounded(work)) });
  try {
    return await serve();
  } finally {
    respond();
  }
}
