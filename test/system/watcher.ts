import { setTimeout as sleep } from 'node:timers/promises';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { Event } from '../../src/shared/api/gen/kv_pb.ts';
import { WatchCreateRequestSchema, type WatchResponse } from '../../src/shared/api/gen/rpc_pb.ts';
import type { Target } from './doors/door.ts';
import { WATCH_TRANSPORTS, type WatchTransportName } from './doors/doors.ts';
import { type History, revisionOf, type WatchRecord } from './history.ts';
import { ends } from './patience.ts';

export interface WatcherOptions {
  readonly transport: WatchTransportName;
  readonly target: Target;
  /** With a range end, it has to cover all keys of the test. */
  readonly request: MessageInitShape<typeof WatchCreateRequestSchema>;
  readonly requireLeader?: boolean;
  /** The client stops reading for a while now and then. */
  readonly isSlow?: boolean;
}

const RECONNECT_MS = 300;
const STALL_MS = 500;
const RESPONSES_BETWEEN_STALLS = 100;

/** A client that watches one member. It sends a request only when its stream has ended. */
export class Watcher {
  readonly name: string;
  /** The watcher has everything up to this revision. */
  seen: number;
  isCreated = false;
  /** Why each of its streams has ended. */
  readonly endings: string[] = [];
  readonly #history: History;
  readonly #options: WatcherOptions;
  readonly #log: (line: string) => void;
  #record: WatchRecord;
  #stopping = new AbortController();
  #running: Promise<void> | null = null;

  constructor(history: History, options: WatcherOptions, log: (line: string) => void) {
    const { transport, target } = options;
    this.name = `the watch by ${transport} at ${target.member ?? target.url}`;
    this.seen = history.complete;
    this.#history = history;
    this.#options = options;
    this.#log = log;
    this.#record = this.#newRecord();
  }

  start(): this {
    this.#stopping = new AbortController();
    this.#running = this.#run(this.#stopping.signal);
    return this;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    if (this.#running) await ends(`${this.name}, which the test has stopped,`, this.#running);
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const ending = await this.#read(signal).catch((error) => String(error));
      this.isCreated = false;
      if (signal.aborted) return;
      if (ending !== this.endings.at(-1)) this.#log(`${this.name} ends at ${this.seen}: ${ending}`);
      this.endings.push(ending);
      await sleep(RECONNECT_MS);
    }
  }

  /** @returns why the stream has ended */
  async #read(signal: AbortSignal): Promise<string> {
    const { transport, target, requireLeader = false, isSlow } = this.#options;
    const options = { request: this.#request(), requireLeader, signal };
    let fragments: Event[] = [];
    for await (const response of WATCH_TRANSPORTS[transport](target, options)) {
      if (response.canceled) return this.#canceled(response);
      this.isCreated = true;
      if (response.created) continue;
      fragments.push(...response.events);
      if (response.fragment) continue;
      const whole = { ...response, events: fragments };
      fragments = [];
      this.#history.received(this.#record, whole, options.request.rangeEnd.length > 0);
      const last = whole.events.at(-1)?.kv?.modRevision;
      this.seen = Math.max(this.seen, last === undefined ? revisionOf(whole) : Number(last));
      const isDue = this.#record.responses.length % RESPONSES_BETWEEN_STALLS === 0;
      if (isSlow && isDue) await sleep(STALL_MS);
    }
    return 'the stream is over';
  }

  /** After a compaction a client reads the keys, and watches from there. */
  #canceled(response: WatchResponse): string {
    if (response.compactRevision === 0n) return `canceled: ${response.cancelReason}`;
    this.#history.received(this.#record, response, false);
    this.seen = Number(response.compactRevision);
    this.#record = this.#newRecord();
    return COMPACTED;
  }

  #newRecord(): WatchRecord {
    const record = { name: this.name, request: this.#request(), responses: [] };
    this.#history.watches.push(record);
    return record;
  }

  #request() {
    const request = create(WatchCreateRequestSchema, this.#options.request);
    return { ...request, startRevision: BigInt(this.seen + 1) };
  }
}

export const COMPACTED = 'compacted';
