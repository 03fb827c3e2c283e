import type { MemberRpc } from '../../shared/api/call.ts';
import type { FeedRpc } from '../../shared/api/feed.ts';

/** What the product's entry exports, as far as a cluster of a test uses it. */
export interface WorkerModule {
  readonly default: {
    fetch(request: Request, env: object, context?: object): Promise<Response>;
    operate(request: Request, env: object, context?: object): Promise<Response>;
    binding(env: object, options?: object): { fetch(request: Request): Promise<Response> };
  };
  readonly EtcdMember: new (ctx: object, env: object) => ObjectHandlers;
}

/** The methods of a member's object that the platform calls. */
export interface ObjectHandlers extends MemberRpc, FeedRpc {
  webSocketMessage(socket: object, message: string | ArrayBuffer): void;
  webSocketClose(socket: object, code: number): void;
  alarm(info: { retryCount: number }): Promise<void>;
}
