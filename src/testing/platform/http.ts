/** Requests and responses with what the platform adds to those of Node. */

export class WorkerRequest extends Request {
  /** The signal of the caller itself. Node's copy of it may be lost to the garbage collector. */
  override readonly signal: AbortSignal;

  constructor(input: string | URL | Request, init: RequestInit = {}) {
    const { signal, ...others } = init;
    // Node requires the field for a body that is a stream.
    super(input as string, { duplex: 'half', ...others } as RequestInit);
    const inherited = input instanceof Request ? input.signal : null;
    this.signal = signal ?? inherited ?? new AbortController().signal;
  }
}

interface WorkerResponseInit extends ResponseInit {
  readonly webSocket?: WebSocket | null;
}

export class WorkerResponse extends Response {
  override readonly webSocket: WebSocket | null;

  constructor(body?: BodyInit | null, init: WorkerResponseInit = {}) {
    // The options may be another response, whose getters a spread would miss.
    const { webSocket = null, status = 200, statusText = '', headers = {} } = init;
    // Node has no response with status 101.
    super(body, { status: webSocket === null ? status : 200, statusText, headers });
    this.webSocket = webSocket;
    if (webSocket !== null) Object.defineProperty(this, 'status', { value: 101 });
  }
}

/** A stream that must have the announced length. */
export class FixedLengthStream extends TransformStream<Uint8Array, Uint8Array> {
  constructor(length: number) {
    let left = length;
    super({
      transform: (chunk, controller) => {
        left -= chunk.byteLength;
        if (left < 0) throw new TypeError('Attempt to write too many bytes through the stream.');
        controller.enqueue(chunk);
      },
      flush: () => {
        if (left > 0) throw new TypeError('FixedLengthStream did not see all expected bytes.');
      },
    });
  }
}

/** A body that can be cut off, which its reader sees as an error. */
export interface Cuttable {
  readonly body: ReadableStream<Uint8Array>;
  cut(reason: unknown): void;
}

/** @param whenOver called once, when the body has ended on either side */
export function cuttable(source: ReadableStream<Uint8Array>, whenOver: () => void): Cuttable {
  const reader = source.getReader();
  let cut: Cuttable['cut'] = () => {};
  const body = new ReadableStream<Uint8Array>(
    {
      start: (controller) => {
        cut = (reason) => {
          controller.error(reason);
          reader.cancel(reason).catch(() => {});
          whenOver();
        };
      },
      pull: async (controller) => {
        const { done, value } = await reader.read().catch((error: unknown) => {
          whenOver();
          throw error;
        });
        if (!done) return controller.enqueue(value);
        whenOver();
        controller.close();
      },
      cancel: (reason) => {
        whenOver();
        return reader.cancel(reason);
      },
    },
    { highWaterMark: 0 },
  );
  return { body, cut: (reason) => cut(reason) };
}
