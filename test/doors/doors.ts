import type { Freshness } from '../../src/shared/api/freshness.ts';
import { takesFreshness } from '../../src/shared/api/methods.ts';
import { OWNER_PATH } from '../../src/shared/api/owner_route.ts';
import type { Target } from '../system/doors/door.ts';
import type { OpenDoor, Visitor } from './call.ts';
import { byIpv6 } from './listeners.ts';
import {
  connectProtocol,
  events,
  grpc,
  grpcAtTheEdge,
  grpcWeb,
  json,
  session,
  webSocket,
} from './method_doors.ts';
import { keysAtUrls, operatorRoutes, v2 } from './route_doors.ts';
import type { ShapeName } from './site.ts';

export interface Door {
  /** The deployed shape has Hono at its port, and a bridge for gRPC. `npm start` has the front. */
  readonly shape: ShapeName;
  readonly open: (visitor: Visitor) => OpenDoor;
  /** Its reads take a freshness. */
  readonly isNear?: true;
  /** The visitor has no token, but a service binding with the role of that token. */
  readonly isBound?: true;
  /** It lies behind the owner's route, which refuses every token but the operator's. */
  readonly isOwners?: true;
  /** Whether only the operator gets as far as the limits of the visitor's cluster. */
  readonly needsOperator?: (visitor: Visitor) => boolean;
}

export const DOORS: Record<string, Door> = {
  'Hono JSON': { shape: 'deployed', open: json, isNear: true },
  session: { shape: 'deployed', open: session, isNear: true },
  Connect: { shape: 'deployed', open: connectProtocol, isNear: true },
  'gRPC-Web': { shape: 'deployed', open: grpcWeb, isNear: true },
  'gRPC-Web from the edge': { shape: 'deployed', open: grpcAtTheEdge, isNear: true },
  WebSocket: { shape: 'deployed', open: webSocket },
  'server-sent events': { shape: 'deployed', open: events },
  'server-sent events, at a member': {
    shape: 'deployed',
    open: (visitor) => events(atMember(visitor)),
  },
  'keys at URLs': { shape: 'deployed', open: keysAtUrls, isNear: true },
  v2: { shape: 'deployed', open: v2, needsOperator: ({ cluster }) => cluster !== null },
  'operator routes': { shape: 'deployed', open: operatorRoutes, needsOperator: () => true },
  'service binding': { shape: 'deployed', open: json, isNear: true, isBound: true },
  'service binding, session': { shape: 'deployed', open: session, isBound: true },
  'service binding, gRPC-Web': { shape: 'deployed', open: grpcAtTheEdge, isBound: true },
  "owner's route": ofOwner(json),
  "owner's route, WebSocket": ofOwner(webSocket),
  "owner's route, gRPC-Web": ofOwner(grpcAtTheEdge),
  "owner's route, keys at URLs": ofOwner(keysAtUrls),
  "owner's route, operator routes": ofOwner(operatorRoutes),
  'Node fast path': { shape: 'start', open: json, isNear: true },
  'keys at URLs, by the front': { shape: 'start', open: keysAtUrls, isNear: true },
  gRPC: { shape: 'start', open: grpc, isNear: true },
  'the port for HTTP, plain beside TLS': { shape: 'listeners', open: json },
  'gRPC at a Unix socket': { shape: 'listeners', open: grpc },
  'gRPC by IPv6 at 0.0.0.0': { shape: 'listeners', open: (visitor) => grpc(byIpv6(visitor)) },
};

function ofOwner(open: Door['open']): Door {
  const below = (visitor: Visitor) => open({ ...visitor, url: visitor.url + OWNER_PATH });
  return { shape: 'deployed', open: below, isOwners: true, needsOperator: () => true };
}

/** Otherwise the gateway takes a watch to a replica. */
export function atMember<T extends Target>(target: T): T {
  return { ...target, member: target.member ?? 'm1' };
}

/** The reads of a door, with a freshness. */
export function nearReads({ open }: Door, visitor: Visitor, freshness: Freshness): OpenDoor {
  const { calls, close } = open({ ...visitor, freshness });
  const reads = calls.filter(({ name }) => takesFreshness(name) || name.startsWith('GET /v3/keys'));
  return { calls: reads.map((call) => ({ ...call, isNear: true })), close };
}
