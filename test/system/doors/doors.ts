import { clientDoor, watchByClient } from './client.ts';
import type { Door, Target, WatchTransport } from './door.ts';
import { grpcDoor, watchByGrpc } from './grpc.ts';
import { jsonDoor, watchByEvents, watchByHttp, watchByWebSocket } from './json.ts';
import { withKeyUrls } from './key_urls.ts';
import { sessionDoor, watchBySession } from './session.ts';

/** A new door joins the system test by a line in one of these tables. */
export const DOORS = {
  json: (target) => withKeyUrls(jsonDoor(target), target),
  session: sessionDoor,
  grpc: grpcDoor,
  client: (target) => clientDoor(target, 'fetch'),
  clientSession: (target) => clientDoor(target, 'session'),
} satisfies Record<string, (target: Target) => Door>;

export const WATCH_TRANSPORTS = {
  http: watchByHttp,
  events: watchByEvents,
  webSocket: watchByWebSocket,
  session: watchBySession,
  grpc: watchByGrpc,
  client: watchByClient,
} satisfies Record<string, WatchTransport>;

export type DoorName = keyof typeof DOORS;
export type WatchTransportName = keyof typeof WATCH_TRANSPORTS;
