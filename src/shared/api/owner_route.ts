/** The owner's route: the part of a Worker's URL at which `gateway.operate` serves all commands. */
export const OWNER_PATH = '/edgetcd';

/** Its paths in `assets.run_worker_first` of a Worker's configuration. */
export const OWNER_PATTERN = '/edgetcd/*';

/** The WWW-Authenticate of its refusals, by which the command line finds the route. */
export const OWNER_CHALLENGE = 'Bearer realm="edgetcd"';

/** What an app puts first in its `fetch` handler. */
export const OWNER_LINE = `if (new URL(request.url).pathname.startsWith('/edgetcd/')) return gateway.operate(request, env);`;

/** The same in Hono. */
export const OWNER_LINE_HONO = `app.all('/edgetcd/*', (c) => gateway.operate(c.req.raw, c.env));`;

/** @param url of an endpoint, without a trailing slash */
export function isOwnerUrl(url: string): boolean {
  return /[^/]\/edgetcd$/.test(url);
}

/** Whether a WebSocket to this URL needs its token to open: there, and at a named cluster. */
export function opensByToken(url: string): boolean {
  return /\/clusters\/[^/]+$|[^/]\/edgetcd$/.test(url);
}
