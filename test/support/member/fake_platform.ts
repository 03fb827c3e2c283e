import type { OnResponse } from '../../../src/server/member/rpc/dispatch.ts';
import { ClientSockets } from '../../../src/server/member/streams/client_sockets.ts';
import { SessionRegistry } from '../../../src/server/member/streams/session_registry.ts';
import { StreamRegistry } from '../../../src/server/member/streams/stream_registry.ts';
import { AccessVariables } from '../../../src/server/settings/access_variables.ts';
import { methodNumber } from '../../../src/shared/api/session/methods.ts';
import {
  ClientFrameWriter,
  type Hello,
  type Operation,
} from '../../../src/shared/api/session/request.ts';
import { decodeServerFrame } from '../../../src/shared/api/session/response.ts';
import { StreamingMember, schedule } from './fake_service.ts';

/** A WebSocket with the methods that hibernation adds. */
export class FakeSocket {
  readonly frames: Uint8Array[] = [];
  closed: string | null = null;
  attachment: string | null = null;

  send(frame: Uint8Array): void {
    this.frames.push(frame);
  }

  close(code: number, reason: string): void {
    this.closed ??= `${code} ${reason}`;
  }

  serializeAttachment(value: unknown): void {
    this.attachment = JSON.stringify(value);
  }

  deserializeAttachment(): unknown {
    return this.attachment === null ? null : JSON.parse(this.attachment);
  }

  get webSocket(): WebSocket {
    return this as unknown as WebSocket;
  }

  /** The responses since the last call, one list for each frame. */
  answered(): string[][] {
    return this.frames.splice(0).map((frame) => {
      const { welcome, answers } = decodeServerFrame(frame);
      const texts = answers.map(({ id, response, more, failure }) => {
        if (failure !== null) return `${id} failed: ${failure.message}`;
        return `${id}${more ? '+' : ''} ${response === null ? 'ended' : response.length}`;
      });
      return welcome === null ? texts : [`welcome ${welcome.version}`, ...texts];
    });
  }
}

export interface Call {
  readonly path: string;
  readonly request: Uint8Array;
  readonly signal: AbortSignal | null;
  readonly token: string | null;
  readonly timeoutMs: number | null;
  readonly done: OnResponse<Uint8Array>;
}

/** The platform, which keeps sockets open from one instance of the member to the next. */
export class Platform {
  readonly sockets: FakeSocket[] = [];
  readonly socket = new FakeSocket();

  acceptWebSocket(): void {
    this.sockets.push(this.socket);
  }

  getWebSocketAutoResponseTimestamp(): null {
    return null;
  }

  getWebSockets(): WebSocket[] {
    return this.sockets.map(({ webSocket }) => webSocket);
  }

  instance(variables: object = {}) {
    const member = new StreamingMember();
    const calls: Call[] = [];
    const streams = new StreamRegistry(member.dispatcher, schedule);
    const { dispatcher } = member;
    dispatcher.begin = (_codec, path, body, { token, timeoutMs }, signal, onResponse) => {
      const [request, done] = [body as Uint8Array, onResponse as Call['done']];
      calls.push({ path, request, signal: signal ?? null, token, timeoutMs, done });
      return { caller: null };
    };
    const sockets = new ClientSockets(this, schedule, new AccessVariables(variables));
    const sessions = new SessionRegistry(member.environment);
    const nowMs = () => member.environment.nowMs();
    const start = () => sockets.start({ dispatcher, streams, sessions, nowMs });
    return { member, calls, sockets, sessions, start, service: member.service };
  }
}

export const PUT = methodNumber('/v3/kv/put');
export const WATCH = methodNumber('/v3/watch');

export function operation(fields: Partial<Operation> & { readonly id: number }): Operation {
  return { method: 0, request: new Uint8Array(0), timeoutMs: 0, action: 0, ...fields };
}

export function frame(...operations: readonly Operation[]): ArrayBuffer {
  return frameWith({}, ...operations);
}

export function frameWith(
  { hello, received }: { hello?: Partial<Hello>; received?: number },
  ...operations: readonly Operation[]
): ArrayBuffer {
  const writer = new ClientFrameWriter();
  if (hello) writer.hello({ version: 1, token: null, requireLeader: false, ...hello });
  for (const each of operations) writer.operation(each);
  if (received !== undefined) writer.received(received);
  return writer.take().slice().buffer as ArrayBuffer;
}
