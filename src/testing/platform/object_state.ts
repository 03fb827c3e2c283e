import type { SqlBackend } from '../../server/storage/sql.ts';
import type { Database } from '../sql/database.ts';
import type { Isolate } from './isolate.ts';
import type { SocketEnd } from './web_socket.ts';
import type { ObjectHandlers } from './worker_module.ts';

/** The sockets that an object has accepted, which outlast an instance that hibernates. */
export type AcceptedSockets = Map<SocketEnd, { readonly tags: readonly string[]; pinged?: Date }>;

/** What the state of an object needs from its surroundings. */
export interface StateEnvironment {
  readonly name: string;
  readonly database: Database;
  readonly isolate: Isolate;
  readonly alarm: { atMs: number | null; set(atMs: number | null): void };
  readonly sockets: AcceptedSockets;
  nowMs(): number;
  /** The current instance, or a new one. */
  object(): ObjectHandlers;
  abort(reason: string): void;
}

/** The part of DurableObjectState that the member uses. */
export class ObjectState {
  readonly id: { readonly name: string };
  readonly storage: object;
  /** Resolves when the object accepts events. */
  ready: Promise<unknown> = Promise.resolve();
  readonly #env: StateEnvironment;
  #autoResponse: { readonly request: string; readonly response: string } | null = null;

  constructor(env: StateEnvironment) {
    this.#env = env;
    this.id = { name: env.name };
    this.storage = storageOf(env);
  }

  blockConcurrencyWhile<T>(work: () => Promise<T>): Promise<T> {
    const done = work();
    this.ready = done;
    return done;
  }

  abort(reason: string): void {
    this.#env.abort(reason);
  }

  setWebSocketAutoResponse(pair: { readonly request: string; readonly response: string }): void {
    this.#autoResponse = pair;
  }

  /** The object's own methods get the events of this socket. */
  acceptWebSocket(socket: SocketEnd, tags: readonly string[] = []): void {
    const { sockets, isolate } = this.#env;
    sockets.set(socket, { tags });
    isolate.disown(socket);
    socket.receiveWith((event) => {
      const { data, code = 1006 } = event as { data?: string | ArrayBuffer; code?: number };
      if (data === undefined) {
        sockets.delete(socket);
        this.#deliver((object) => object.webSocketClose(socket, code));
      } else if (data === this.#autoResponse?.request) {
        sockets.set(socket, { tags, pinged: new Date(this.#env.nowMs()) });
        socket.send(this.#autoResponse.response);
      } else {
        this.#deliver((object) => object.webSocketMessage(socket, data));
      }
    });
  }

  #deliver(event: (object: ObjectHandlers) => unknown): void {
    const { isolate } = this.#env;
    const handled = (async () => event(this.#env.object()))();
    handled.catch((error) => isolate.report(error)).finally(isolate.hold());
  }

  getWebSocketAutoResponseTimestamp(socket: SocketEnd): Date | null {
    return this.#env.sockets.get(socket)?.pinged ?? null;
  }

  getWebSockets(tag?: string): SocketEnd[] {
    const all = [...this.#env.sockets];
    return all
      .filter(([, { tags }]) => tag === undefined || tags.includes(tag))
      .map(([each]) => each);
  }
}

/** Rows are durable at once. An instance that has ended can no longer use them. */
function storageOf({ database, isolate, alarm }: StateEnvironment): object {
  const current = (): Database => {
    if (isolate.isOver) throw new Error('the instance of this member has ended');
    return database;
  };
  const sql: SqlBackend = {
    exec: (query, ...bindings) => current().exec(query, ...bindings),
    get databaseSize() {
      return current().databaseSize;
    },
  };
  return {
    sql,
    transactionSync: <T>(body: () => T) => current().transaction(body),
    sync: async () => void current(),
    getAlarm: async () => alarm.atMs,
    setAlarm: async (atMs: number) => alarm.set(atMs),
    deleteAlarm: async () => alarm.set(null),
    deleteAll: async () => {
      current().clear();
      alarm.set(null);
    },
  };
}
