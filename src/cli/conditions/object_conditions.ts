import { platformLimits } from '../../shared/config/platform.ts';
import { delayBody } from './delivery.ts';
import type { Invocation } from './invocation.ts';
import type { LocalPlatform } from './local_platform.ts';
import { type Meter, SOCKET_MESSAGE } from './meter.ts';
import { isWrite, OutputGate } from './output_gate.ts';
import { override, replaced } from './override.ts';
import type { StorageFaults } from './storage_faults.ts';
import type { Version } from './versions.ts';

/** The events that the runtime starts itself, and what each counts as, in requests. */
export const RUNTIME_EVENTS = {
  alarm: 1,
  webSocketMessage: SOCKET_MESSAGE,
  webSocketClose: 0,
  webSocketError: 0,
} as const;

/** One instance of an object under the conditions of the platform. */
export class ObjectConditions {
  readonly name: string;
  readonly gate: OutputGate;
  readonly meter: Meter;
  /** The calls of an object belong to its newest event, whichever event makes them. */
  invocation: Invocation;
  readonly version: Version;
  readonly #platform: LocalPlatform;
  readonly #ctx: DurableObjectState;
  readonly #faults: StorageFaults;

  /** Replaces the storage and the sockets of the context. */
  constructor(platform: LocalPlatform, ctx: DurableObjectState) {
    this.#platform = platform;
    this.name = ctx.id.name ?? '';
    this.#ctx = ctx;
    this.version = platform.versions.ofObject(this.name);
    this.meter = platform.meterOf(this.name);
    this.invocation = platform.invocation();
    this.#faults = platform.storageOf(this.name);
    this.gate = new OutputGate(this.#faults, (reason) => ctx.abort(reason));
    const { sql } = ctx.storage;
    override(ctx, { storage: this.#limited(ctx.storage) });
    this.gate.guard(ctx);
    override(ctx, { storage: exceptMiniflare(ctx.storage, sql) });
    platform.crashLater(ctx);
  }

  /** Serves an alarm, or an event of a hibernating socket. */
  event<R>(kind: keyof typeof RUNTIME_EVENTS, work: () => R): R {
    if (this.meter.isInside) return work();
    this.#admit();
    this.invocation = this.#platform.invocation();
    return this.meter.event(RUNTIME_EVENTS[kind], work);
  }

  /** Serves a call, whose reply waits for the output gate. */
  call<R>(work: () => Promise<R>): Promise<R> {
    // An object also calls its own methods.
    if (this.meter.isInside) return work();
    this.#admit();
    this.invocation = this.#platform.invocation(this.name);
    return this.meter.event(1, async () => this.gate.hold(await work()));
  }

  fetch(work: () => Promise<Response>): Promise<Response> {
    return this.call(async () => {
      const response = await this.gate.guardPairs(work, (own) => this.meter.socket(own));
      const { body } = response;
      if (body === null) return response;
      const delay = () => ({ durable: this.gate.durable, ms: 0 });
      return new Response(delayBody(body, delay, this.meter.hold()), response);
    });
  }

  /** A timer for the end of a version would keep the object awake, so its next event checks. */
  #admit(): void {
    const { versions, dailyLimits } = this.#platform;
    if (versions.isOverdue(this.name, this.version))
      this.#ctx.abort('Durable Object reset because its code was updated.');
    dailyLimits?.check('requests');
    dailyLimits?.check('activeSeconds');
  }

  /** A reset before the end of the event undoes its writes, as a commit does that fails. */
  #mayFail(sql: SqlStorage): void {
    const error = this.#faults.nextError();
    if (error?.at === 'statement') throw new Error(error.text);
    const { databaseBytesMax } = this.#platform.conditions;
    if (error === null && databaseBytesMax === 0) return;
    const bytesMax = Math.max(databaseBytesMax, sql.databaseSize);
    queueMicrotask(() => {
      if (error) this.#ctx.abort(error.text);
      else if (sql.databaseSize > bytesMax) this.#ctx.abort('Exceeded the maximum database size.');
    });
  }

  /** Storage that counts its rows, refuses large ones, and rings late. */
  #limited(storage: DurableObjectStorage): DurableObjectStorage {
    const { sql } = storage;
    const { meter } = this;
    const exec = (query: string, ...bindings: unknown[]) => {
      const isTooBig =
        /^\s*(INSERT|REPLACE|UPDATE)\b/i.test(query) &&
        rowBytes(query, bindings) > platformLimits.rowBytesMax;
      if (isTooBig) throw new Error('string or blob too big: SQLITE_TOOBIG');
      this.#platform.dailyLimits?.check(isWrite(query) ? 'rowsWritten' : 'rowsRead');
      if (isWrite(query)) this.#mayFail(sql);
      const cursor = sql.exec(query, ...bindings);
      meter.statement(cursor);
      return cursor;
    };
    const alarmRow = (change: Promise<void>) => {
      meter.statement({ rowsRead: 0, rowsWritten: 1 });
      return change;
    };
    return replaced(storage, {
      sql: replaced(sql, { exec }),
      setAlarm: (at: number | Date) =>
        alarmRow(storage.setAlarm(Number(at) + this.#platform.alarmDelayMs())),
      deleteAlarm: () => alarmRow(storage.deleteAlarm()),
    });
  }
}

/** Miniflare writes the name of an object at each start. The platform has no such row. */
function exceptMiniflare(storage: DurableObjectStorage, plain: SqlStorage): DurableObjectStorage {
  const { sql } = storage;
  const exec = (query: string, ...bindings: unknown[]) =>
    (query.includes('__miniflare_') ? plain : sql).exec(query, ...bindings);
  return replaced(storage, { sql: replaced(sql, { exec }) });
}

/** The size of the largest row that a statement writes. It may have several in `VALUES`. */
export function rowBytes(query: string, bindings: readonly unknown[]): number {
  const sizes = bindings.map((value) =>
    typeof value === 'string' ? value.length : (Object(value).byteLength ?? 8),
  );
  const columns = /VALUES\s*\(([^)]*)\)/i.exec(query)?.[1]?.match(/\?/g)?.length ?? sizes.length;
  let largest = 0;
  for (let at = 0; at < sizes.length; at += columns) {
    largest = Math.max(
      largest,
      sizes.slice(at, at + columns).reduce((sum, size) => sum + size, 0),
    );
  }
  return largest;
}
