import type { MemberRpc } from '../../shared/api/call.ts';
import type { ClusterEnv } from '../api.ts';
import type { ClusterClock } from '../clock.ts';
import { type Door, GATEWAY, type LinkedGateway } from '../gateway_link.ts';
import { cuttable, WorkerRequest, WorkerResponse } from './http.ts';
import { Isolate } from './isolate.ts';
import { MemberObject } from './member_object.ts';

const CLOSED = 'the cluster is closed: the test has called close()';

type Variables = Readonly<Record<string, string>>;

/** A deployment of the Worker: its gateway, and the objects of its members. */
export class Deployment {
  readonly #clock: ClusterClock;
  readonly #variables: Variables;
  readonly #objects = new Map<string, MemberObject>();
  readonly #gateway: Isolate;
  /** What the Worker gets from the platform. */
  readonly env: ClusterEnv;

  constructor(clock: ClusterClock, variables: Variables) {
    this.#clock = clock;
    this.#variables = variables;
    this.#gateway = new Isolate(clock);
    this.env = this.#bindings(this.#gateway);
    const serve: LinkedGateway = (...values) => this.fetch(...values);
    Object.assign(this.env.MEMBER, { [GATEWAY]: serve });
  }

  /** The objects in the order of their creation. */
  get objects(): readonly MemberObject[] {
    return [...this.#objects.values()];
  }

  /** @throws Error after {@link close} */
  checkOpen(): void {
    if (this.#gateway.isOver) throw new Error(CLOSED);
  }

  /**
   * The object of this name. As on the platform, its first use creates it, and each jurisdiction
   * has objects of its own.
   */
  object(name: string, jurisdiction = ''): MemberObject {
    const id = `${jurisdiction} ${name}`;
    let object = this.#objects.get(id);
    if (object === undefined) {
      object = new MemberObject(name, this.#clock, (caller) => this.#bindings(caller));
      this.#objects.set(id, object);
    }
    return object;
  }

  /** The object as the gateway sees it. */
  stub(name: string): MemberRpc {
    return this.object(name).stub(this.#gateway);
  }

  /** Serves a client. The process keeps running until the response is complete. */
  async fetch(
    input: string | URL | Request,
    init: RequestInit = {},
    env: object = this.env,
    // Work after the response goes on here in any case.
    context: object = { waitUntil: () => {} },
    door: Door = 'fetch',
  ): Promise<Response> {
    const caller = init.signal ?? (input instanceof Request ? input.signal : null);
    caller?.throwIfAborted();
    // A client does not repeat a call after this status.
    if (this.#gateway.isOver) return new Response(CLOSED, { status: 410 });
    const hungUp = new AbortController();
    const { signal } = hungUp;
    const hangUp = (): void => hungUp.abort(caller?.reason);
    caller?.addEventListener('abort', hangUp);
    const forget = this.#gateway.whenOver(() => hungUp.abort(new Error(CLOSED)));
    const release = this.#clock.hold();
    const over = (): void => {
      caller?.removeEventListener('abort', hangUp);
      forget();
      release();
    };
    try {
      const request = new WorkerRequest(input, { ...init, signal });
      const gateway = this.#gateway.worker.default;
      const response = await Promise.race([
        door === 'binding'
          ? gateway.binding(env, context).fetch(request)
          : gateway[door](request, env, context),
        new Promise<never>((_, reject) => {
          signal.addEventListener('abort', () => reject(signal.reason));
        }),
      ]);
      const { body, status, headers } = response;
      // Responses without this header are complete.
      if (body === null || !headers.has('x-accel-buffering')) {
        over();
        return response;
      }
      const content = cuttable(body, over);
      signal.addEventListener('abort', () => content.cut(signal.reason));
      return new WorkerResponse(content.body, { status, headers });
    } catch (error) {
      over();
      throw error;
    }
  }

  /** Ends all members, and then, once their clients know it, the gateway. */
  async close(): Promise<void> {
    for (const object of this.#objects.values()) object.stop();
    await this.#clock.advance(0);
    this.#gateway.end();
    this.#clock.close();
  }

  #bindings(caller: Isolate): ClusterEnv {
    const objectsOf = (restriction?: string) => ({
      getByName: (name: string) => this.object(name, restriction).stub(caller),
      jurisdiction: objectsOf,
    });
    return { ...this.#variables, MEMBER: objectsOf() };
  }
}
