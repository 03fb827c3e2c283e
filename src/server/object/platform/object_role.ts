import { EventLoopYield } from '../../member/platform/event_loop_yield.ts';
import { recordedName } from '../../member/platform/object_name.ts';
import type { StreamEndpoint } from '../../member/streams/stream_endpoint.ts';
import type { MetricsRecorder } from '../meter/metrics_recorder.ts';
import type { ObjectPlatform } from './object_platform.ts';

export function objectName({ ctx, sql }: ObjectPlatform): string {
  return ctx.id.name ?? recordedName(sql);
}

/** What the endpoints of an object need to start it. */
export type ObjectStart = Readonly<Pick<ObjectRole, 'isOpen' | 'open' | 'reopen'>>;

/** What a member and a replica have in common: how they start, and the events of the runtime. */
export abstract class ObjectRole {
  protected readonly platform: ObjectPlatform;
  protected readonly meter: MetricsRecorder;
  protected readonly streams: StreamEndpoint;
  isOpen = false;
  #opening: Promise<void> | null = null;
  readonly #eventLoopYield: EventLoopYield;

  constructor(platform: ObjectPlatform, streams: StreamEndpoint) {
    this.platform = platform;
    this.meter = platform.meter;
    this.streams = streams;
    this.#eventLoopYield = new EventLoopYield((callback) => void platform.schedule(callback, 0));
  }

  /** Continues from the rows of an earlier instance. It never throws. */
  protected abstract start(): Promise<void>;

  /** Handles the alarm, after the start. */
  protected abstract wake(): Promise<void>;

  protected get isOpening(): boolean {
    return this.#opening !== null;
  }

  /** Starts before the first event that needs it. A scrape of the metrics does not. */
  open(): Promise<void> {
    this.#opening ??= this.platform.ctx.blockConcurrencyWhile(async () => {
      await this.start();
      this.isOpen = true;
    });
    return this.#opening;
  }

  reopen(): Promise<void> {
    this.#opening = null;
    return this.open();
  }

  /** Does the work once other events have had their turn: see {@link EventLoopYield}. */
  protected async yielding<T>(work: () => T | Promise<T>): Promise<T> {
    try {
      await this.#eventLoopYield.begin();
      return await work();
    } finally {
      this.#eventLoopYield.end();
    }
  }

  /** A message on a client's WebSocket, which the platform keeps open while the object sleeps. */
  received(socket: WebSocket, message: string | ArrayBuffer): void | Promise<void> {
    if (!this.isOpen) return this.open().then(() => this.received(socket, message));
    this.meter.metrics.edge.streamFrames.inc();
    this.meter.usage.active.touch();
    this.streams.received(socket, message);
  }

  alarm(retries?: number): Promise<void> {
    return this.platform.alarm.handle(() => this.#rang(), retries);
  }

  async #rang(): Promise<void> {
    this.platform.depth.received();
    if (await this.platform.sleepOn(this.streams.sockets)) return;
    if (!this.isOpen) await this.open();
    return this.wake();
  }
}
