import type { OpenDoor, Visitor } from './call.ts';
import {
  connectProtocol,
  events,
  grpc,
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
  /** Whether only the operator gets as far as the limits of the visitor's cluster. */
  readonly needsOperator?: (visitor: Visitor) => boolean;
}

export const DOORS: Record<string, Door> = {
  'Hono JSON': { shape: 'deployed', open: json },
  session: { shape: 'deployed', open: session },
  Connect: { shape: 'deployed', open: connectProtocol },
  'gRPC-Web': { shape: 'deployed', open: grpcWeb },
  WebSocket: { shape: 'deployed', open: webSocket },
  'server-sent events': { shape: 'deployed', open: events },
  'keys at URLs': { shape: 'deployed', open: keysAtUrls },
  v2: { shape: 'deployed', open: v2, needsOperator: ({ cluster }) => cluster !== null },
  'operator routes': { shape: 'deployed', open: operatorRoutes, needsOperator: () => true },
  'Node fast path': { shape: 'start', open: json },
  'keys at URLs, by the front': { shape: 'start', open: keysAtUrls },
  gRPC: { shape: 'start', open: grpc },
};
