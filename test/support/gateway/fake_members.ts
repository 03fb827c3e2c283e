import { createGateway, type GatewayOptions } from '../../../src/server/gateway/app.ts';
import type { GatewayEnv } from '../../../src/server/gateway/options/gateway_config.ts';
import type { RestoreStatus } from '../../../src/shared/api/backup/restore_step.ts';
import type {
  CallContext,
  CallReply,
  MemberRpc,
  PlainReply,
} from '../../../src/shared/api/call.ts';
import type { ClusterReply } from '../../../src/shared/api/clusters/request.ts';
import type { Location } from '../../../src/shared/api/placement/location.ts';
import {
  type Delivery,
  decodeStreamCall,
  encodeHints,
} from '../../../src/shared/api/stream_call.ts';
import type { BasicCredentials, V2Call } from '../../../src/shared/api/v2/v2_call.ts';
import { textOf, utf8 } from '../../../src/shared/lib/bytes.ts';

/** One call that reached a member. */
export interface Seen {
  readonly object: string;
  readonly path: string;
  readonly body: string;
  readonly context: CallContext | null;
  /** Only for streams and waiting calls. */
  readonly delivery?: Delivery;
}

/** The gateway takes the provenance of a read from the header. */
export const OK_BODY = '{"header":{"cluster_id":"1","revision":"9"},"ok":true}';
export const OK: CallReply = { status: 200, body: OK_BODY, leader: null, retry: false };
export const REFUSED: CallReply = { status: 503, body: '{"code":14}', leader: null, retry: true };

/** The status of a member that no restore has stopped. */
const RUNNING: RestoreStatus = {
  name: '',
  members: [],
  membersIndex: 0,
  stoppedBy: [],
  restoredBy: null,
  revision: 0,
  receivedBytes: 0,
  isComplete: false,
  problem: null,
};

const DESCRIBED: ClusterReply = {
  outcome: 'described',
  description: { limits: {}, bytes: 0, usedMs: null, members: null, monthDollars: 0 },
};

type Behaviour = (seen: Omit<Seen, 'object'>) => CallReply | Error | Promise<CallReply>;

/** A gateway for tests, with members that respond as configured and record their calls. */
export class FakeMembers {
  readonly seen: Seen[] = [];
  readonly v2Calls: { call: V2Call; credentials: BasicCredentials }[] = [];
  readonly hints: (Location | undefined)[] = [];
  /** How often the platform may repeat each call; undefined for its own default. */
  readonly retries: (number | undefined)[] = [];
  readonly env: GatewayEnv;
  /** The reply of every object to a request that changes its named cluster. */
  clusterReply: ClusterReply = { outcome: 'absent' };
  readonly #gateway;
  readonly #behaviours = new Map<string, Behaviour>();

  constructor(variables: Partial<GatewayEnv> = {}, options: GatewayOptions = {}) {
    this.#gateway = createGateway(options);
    this.env = {
      ALLOW_NONE_AUTHENTICATION: 'yes',
      EDGETCD_ACCESS_LOG: 'off',
      ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
      ...variables,
      MEMBER: {
        getByName: (name, get) => {
          this.hints.push(get?.locationHint);
          this.retries.push(get?.retry?.maxRetries);
          return this.#stub(name);
        },
      },
    };
  }

  /** Sets the behaviour of a member; an Error stands for a lost call. */
  behave(member: string, behaviour: Behaviour): void {
    this.#behaviours.set(`edgetcd/${member}`, behaviour);
  }

  fetch(path: string, init: RequestInit & { duplex?: 'half' } = {}): Promise<Response> {
    return this.send(new Request(`http://edge.example${path}`, init));
  }

  post(path: string, body = '{}', headers: Record<string, string> = {}): Promise<Response> {
    return this.fetch(path, { method: 'POST', body, headers });
  }

  send(request: Request): Promise<Response> {
    return this.#gateway.fetch(request, this.env);
  }

  /** The names of the called members, in order. */
  get asked(): string[] {
    return this.seen.map(({ object }) => object.replace('edgetcd/', ''));
  }

  #stub(object: string): MemberRpc {
    const answer = (seen: Omit<Seen, 'object'>): CallReply | Promise<CallReply> => {
      this.seen.push({ object, ...seen });
      const reply = this.#behaviours.get(object)?.(seen) ?? OK;
      if (reply instanceof Error) throw reply;
      return reply;
    };
    return {
      call: async (path, body, context) => answer({ path, body, context }),
      batch: async () => answer({ path: '/batch', body: '', context: null }),
      abandon: async () => {},
      late: async (ticket) => answer({ path: '/late', body: ticket, context: null }),
      v2: async (call, credentials) => {
        this.v2Calls.push({ call, credentials });
        const { body, leader, retry, status } = await answer({
          path: '/v2',
          body: call.kind,
          context: null,
        });
        return { status, headers: { 'X-Etcd-Index': '7' }, body, leader, retry };
      },
      inspect: async (path, query, caller): Promise<PlainReply> => {
        const { status } = await answer({ path, body: query, context: caller ?? null });
        return { status, contentType: 'text/plain; charset=utf-8', body: `${path}?${query}` };
      },
      raft: async (body) => {
        const text = textOf(new Uint8Array(body));
        answer({ path: '/raft', body: text, context: null });
        return utf8(`answer to ${text}`).slice().buffer;
      },
      cluster: async (request) => {
        answer({ path: '/cluster', body: request.kind, context: null });
        return request.kind === 'describe' ? DESCRIBED : this.clusterReply;
      },
      restoreInPlace: async (step) => {
        answer({ path: '/restore', body: step.kind, context: null });
        return { ...RUNNING, name: object.replace(/.*\//, '') };
      },
      pool: async ({ kind }) => {
        answer({ path: '/pool', body: kind, context: null });
        return kind === 'report' ? [] : null;
      },
      snapshot: async () => {
        answer({ path: '/snapshot', body: '', context: null });
        return { body: new Blob([object]).stream() };
      },
      fetch: async (request) => {
        const call = decodeStreamCall(request);
        // Node's Response cannot have status 101. The test checks which member was called, and with
        // what.
        if (call === null || call.delivery === 'socket') {
          const path = call?.path ?? new URL(request.url).pathname;
          answer({ path, body: 'upgrade', context: call?.context ?? null });
          return new Response('switched');
        }
        const { path, context, delivery } = call;
        const reply = await answer({ path, body: await request.text(), context, delivery });
        const type = delivery === 'events' ? 'text/event-stream' : 'application/json';
        const headers = { 'content-type': type, ...encodeHints(reply) };
        return new Response(reply.body, { status: reply.status, headers });
      },
    };
  }
}

/** A lost call, as the platform reports it. */
export function platformError(message: string, marks: Record<string, boolean> = {}): Error {
  return Object.assign(new Error(message), marks);
}
