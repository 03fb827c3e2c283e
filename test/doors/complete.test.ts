import { TrieRouter } from 'hono/router/trie-router';
import { expect, it, vi } from 'vitest';
import { createGateway } from '../../src/server/gateway/app.ts';
import { METHODS } from '../../src/shared/api/methods.ts';
import { SESSION_METHODS } from '../../src/shared/api/session/methods.ts';
import { HEALTH_PATHS } from '../../src/shared/metrics/health.ts';
import { DOORS } from './doors.ts';
import { BY_REQUEST } from './method_doors.ts';
import { METHOD_CALLS } from './methods.ts';

/** A method or a route that is missing from the table of doors fails these tests. */

const visitor = {
  url: '',
  grpc: '127.0.0.1:1',
  cluster: null,
  member: null,
  token: null,
  login: null,
};

function callsOf(door: string): string[] {
  const { calls = [], close } = DOORS[door]?.open(visitor) ?? {};
  close?.();
  return calls.map(({ name }) => name);
}

/** The doors behind each route of the gateway, or the test that covers a route without rules. */
const ROUTES: Record<string, readonly string[] | string> = {
  'POST /v3/*': ['Hono JSON', 'Node fast path', 'service binding', "owner's route"],
  'PUT /v3/*': 'the handler of POST, for a write with an idempotency key',
  'GET /v3/*': ['WebSocket', 'server-sent events', 'session', 'gRPC'],
  'ALL /v3/keys': ['keys at URLs', 'keys at URLs, by the front'],
  'ALL /v2/*': ['v2'],
  'ALL /backups': ['operator routes'],
  'ALL /snapshot': ['operator routes'],
  'ALL /restore': ['operator routes'],
  'ALL /clusters': ['operator routes'],
  'ALL /clusters/*': ['operator routes'],
  'ALL /kv': 'only for the operator: integration/kv_move.test.ts',
  'GET /raft': 'only for peers: gateway/routes/peer_route.test.ts',
  'POST /raft': 'only for peers: gateway/routes/peer_route.test.ts',
  'ALL /members': 'only for peers: gateway/routes/members_page.test.ts',
  'GET /metrics': 'has a secret of its own: workerd/metrics.test.ts',
  'POST /metrics': 'has a secret of its own: workerd/metrics.test.ts',
  'GET /openapi.json': 'reaches no member',
  'OPTIONS *': 'reaches no member',
  ...Object.fromEntries(['/version', ...HEALTH_PATHS].map((path) => [`GET ${path}`, 'public'])),
};

it('has a request for every method', () => {
  expect(Object.keys(METHOD_CALLS).sort()).toEqual(SESSION_METHODS.filter(Boolean).sort());
  expect(callsOf('Hono JSON')).toEqual(BY_REQUEST.map(({ path }) => path));
  expect(callsOf('WebSocket')).toEqual(METHODS.map(({ path }) => path));
});

it('has a door for every route of the gateway', () => {
  const add = vi.spyOn(TrieRouter.prototype, 'add');
  createGateway();
  const routes = add.mock.calls.map(([method, path]) => `${method} ${path.replace(/^\/\*$/, '*')}`);
  expect(routes.sort()).toEqual(Object.keys(ROUTES).sort());
  const doors = Object.values(ROUTES).filter(Array.isArray).flat();
  expect(doors.filter((door) => callsOf(door).length === 0)).toEqual([]);
});
