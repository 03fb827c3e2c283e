import { HEALTH_PATHS } from '../../../shared/metrics/health.ts';
import { type Paths, parameter, response } from './operation.ts';

/** Methods, path, summary, and the names of the query's parameters. */
type Route = readonly [methods: string, path: string, summary: string, query?: string];

/** The page of the manual that describes the routes of each tag. */
const PAGES: Readonly<Record<string, string>> = {
  API: 'reference/api',
  BACKUP: 'operation/backup',
  CLUSTERS: 'reference/clusters',
  DISCOVERY: 'operation/discovery',
  WORKERS_KV: 'reference/workers-kv',
  MAINTENANCE: 'operation/metrics',
  MEMBERS: 'operation/maintenance',
  METRICS: 'operation/metrics',
  PROTOCOL: 'reference/protocols',
  V2: 'reference/protocols',
};

/** Routes whose bodies no proto file describes, by tag. */
const ROUTES: Readonly<Record<string, readonly Route[]>> = {
  API: [['get', '/openapi.json', 'This document']],
  PROTOCOL: [['get', '/v3/session', 'Opens a WebSocket for many operations', 'prefer']],
  METRICS: [
    ['get', '/version', 'The versions of the server and the cluster', 'clocks limits'],
    ['get post', '/metrics', 'Metrics in the format of Prometheus'],
  ],
  CLUSTERS: [
    ['get', '/clusters', 'Lists the named clusters', 'prefix after limit'],
    ['get', '/clusters/{name}', 'Describes a named cluster'],
    ['put', '/clusters/{name}', 'Creates a named cluster'],
    ['patch', '/clusters/{name}', 'Changes the limits of a named cluster'],
    ['delete', '/clusters/{name}', 'Deletes a named cluster'],
    ['post', '/clusters/{name}/copy', 'Copies the keys to a new named cluster'],
  ],
  BACKUP: [
    ['get', '/backups', 'Lists the backups', 'all cursor jurisdiction name content'],
    ['get', '/snapshot', 'Saves all that one member has stored, without a quorum', 'omitted'],
    ['get', '/restore', 'The state of a restore in place', 'data'],
    ['post', '/restore', 'A step of a restore in place', 'step id'],
    ['put', '/clusters/{name}/restore', 'Takes over a lost cluster', 'deleted-ms replaced-ms'],
    ['delete', '/clusters/{name}/backups', 'Deletes the backups of a deleted cluster', 'dry-run'],
  ],
  WORKERS_KV: [['get post', '/kv', 'The namespaces that move, or a step of their copy']],
  MEMBERS: [
    ['get', '/members', 'The members, for proxies and for members that join'],
    ['get post', '/raft', 'The link between members; not for clients'],
  ],
};

const V2_ROUTES: Readonly<Record<string, readonly Route[]>> = {
  V2: [
    ['get head', '/v2/keys/{key}', 'Reads a node', 'recursive sorted quorum wait waitIndex stream'],
    ['put post', '/v2/keys/{key}', 'Writes a node', 'value dir ttl prevExist prevValue prevIndex'],
    ['delete', '/v2/keys/{key}', 'Deletes a node', 'dir recursive prevValue prevIndex'],
    ['get head', '/v2/machines', 'The client URLs of the members'],
    ['get post', '/v2/members', 'Lists the members, or adds one'],
    ['get', '/v2/members/leader', 'The leader'],
    ['put delete', '/v2/members/{id}', 'Changes or removes a member'],
    ['get', '/v2/stats/self', 'Statistics of the member'],
    ['get', '/v2/stats/leader', 'Statistics of the leader'],
    ['get', '/v2/stats/store', 'Statistics of the store'],
    ['get put delete', '/v2/auth/enable', 'Whether authentication is on'],
    ['get', '/v2/auth/users', 'Lists the users'],
    ['get put delete', '/v2/auth/users/{name}', 'A user'],
    ['get', '/v2/auth/roles', 'Lists the roles'],
    ['get put delete', '/v2/auth/roles/{name}', 'A role'],
  ],
  DISCOVERY: [
    ['get put', '/new', 'Creates a discovery token', 'size'],
    ['get', '/{token}', 'The registered members', 'wait waitIndex recursive'],
    ['get put', '/{token}/_config/size', 'The size of the new cluster'],
    ['put', '/{token}/{id}', 'Registers a member', 'value'],
  ],
};

export function otherPaths(hasV2: boolean): Paths {
  const probes = HEALTH_PATHS.map((path): Route => ['get', path, 'The health of a member']);
  const groups = { ...ROUTES, MAINTENANCE: probes, ...(hasV2 && V2_ROUTES) };
  const paths: Paths = {};
  for (const [tag, routes] of Object.entries(groups)) {
    const manual = `See docs/${PAGES[tag]}.md`;
    for (const [methods, path, summary, query] of routes) {
      const parameters = [
        ...(path.match(/(?<=\{)\w+/g) ?? []).map((name) => parameter('path', name, manual)),
        ...(query?.split(' ') ?? []).map((name) => parameter('query', name, manual)),
      ];
      const responses = { '2XX': response(manual), default: response(manual) };
      const operation = { tags: [tag], summary, parameters, responses };
      const item = Object.fromEntries(methods.split(' ').map((method) => [method, operation]));
      paths[path] = { ...paths[path], ...item };
    }
  }
  return paths;
}
