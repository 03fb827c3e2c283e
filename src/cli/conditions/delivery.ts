import { override } from './override.ts';

/**
 * The platform's own waits are no timers of the object, so they never hold its clock. A runtime
 * whose timers hold the clock must therefore provide another way to wait: see test/held_clock.
 */
export function sleep(ms: number): Promise<void> {
  const { waitWithoutTimer } = globalThis as { waitWithoutTimer?: typeof sleep };
  return waitWithoutTimer?.(ms) ?? new Promise((resolve) => setTimeout(resolve, ms));
}

/** What delays a message: writes that are not durable yet, then a distance. */
export interface Delay {
  /** Read when the message is sent. */
  readonly durable: Promise<void> | null;
  readonly ms: number;
}

export async function pass({ durable, ms }: Delay): Promise<void> {
  await durable;
  if (ms > 0) await sleep(ms);
}

/** One direction of a connection: everything arrives late, and in order. */
class Lane {
  readonly #delay: () => Delay;
  #last: Promise<unknown> | null = null;

  constructor(delay: () => Delay) {
    this.#delay = delay;
  }

  /** @returns null if it was delivered at once */
  send(deliver: () => unknown): Promise<unknown> | null {
    const delay = this.#delay();
    if (this.#last === null && delay.durable === null && delay.ms === 0) {
      deliver();
      return null;
    }
    const delivered = Promise.all([this.#last, pass(delay)])
      .then(deliver)
      .catch(() => {
        // The other end has closed the connection.
      })
      .finally(() => {
        if (this.#last === delivered) this.#last = null;
      });
    this.#last = delivered;
    return delivered;
  }
}

/** Delays what is sent on a socket, and what its owner receives. */
export function delaySocket(socket: WebSocket, sent: () => Delay, received: () => Delay): void {
  const out = new Lane(sent);
  const send = socket.send.bind(socket);
  const close = socket.close.bind(socket);
  const listen = socket.addEventListener.bind(socket) as (
    type: string,
    listener: (event: Event) => void,
  ) => void;
  const inward = new Lane(received);
  const members = {
    // The sender may reuse its buffer.
    send: (data: string | ArrayBuffer | ArrayBufferView) => {
      const copy = typeof data === 'string' ? data : copyOf(data);
      out.send(() => send(copy));
    },
    close: (code?: number, reason?: string) => out.send(() => close(code, reason)),
    addEventListener: (type: string, listener: (event: Event) => void) =>
      listen(type, (event) => inward.send(() => listener(event))),
  };
  override(socket, members);
}

function copyOf(data: ArrayBuffer | ArrayBufferView): ArrayBuffer {
  if (data instanceof ArrayBuffer) return data.slice(0);
  const { buffer, byteOffset, byteLength } = data;
  return buffer.slice(byteOffset, byteOffset + byteLength) as ArrayBuffer;
}

/** Codes that only report how a connection ended, and those that may be sent instead. */
const SENDABLE: Readonly<Record<number, number>> = { 1005: 1000, 1006: 1011, 1015: 1011 };

/** The runtime itself passes on a socket without its delays, so this one relays each message. */
export function relayOf(socket: WebSocket): WebSocket {
  const { 0: theirs, 1: ours } = new WebSocketPair();
  const relay = (from: WebSocket, to: WebSocket): void => {
    const pass = (send: () => void) => {
      if (to.readyState <= WebSocket.OPEN) send();
    };
    from.binaryType = 'arraybuffer';
    from.addEventListener('message', ({ data }) => pass(() => to.send(data)));
    from.addEventListener('close', ({ code, reason }) =>
      pass(() => to.close(SENDABLE[code] ?? code, reason)),
    );
  };
  relay(socket, ours);
  relay(ours, socket);
  socket.accept();
  ours.accept();
  return theirs;
}

/** How many pieces of a body may be on their way, so that a slow reader slows the sender down. */
const piecesMax = 16;

/** Delays each piece of a body. @param ended may be called twice */
export function delayBody(
  body: ReadableStream<Uint8Array>,
  delay: () => Delay,
  ended: () => void = () => {},
): ReadableStream<Uint8Array> {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const reader = body.getReader();
  const writer = writable.getWriter();
  const lane = new Lane(delay);
  const pump = async (): Promise<void> => {
    for (let count = 1; ; count++) {
      const { done, value } = await reader.read();
      if (done) break;
      const delivered = lane.send(() => writer.write(value).catch(() => {}));
      if (count % piecesMax === 0) await delivered;
    }
    // A caller that has timed out never reads the rest.
    ended();
    lane.send(() => writer.close().catch(() => {}));
  };
  pump().catch((error) => writer.abort(error));
  // A body that has broken off cannot be cancelled.
  writer.closed.finally(ended).catch((error) => reader.cancel(error).catch(() => {}));
  return readable;
}
