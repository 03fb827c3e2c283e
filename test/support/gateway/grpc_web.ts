import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { must } from '../../../src/shared/lib/assert.ts';

/** A client of gRPC-Web that sends and reads at once, as Cloudflare's edge does for one of gRPC. */

export type Send = (path: string, init: RequestInit) => Promise<Response>;

export type Rpc<I, O> = Pick<DescMethod, 'name'> & {
  readonly parent: { readonly typeName: string };
  readonly input: I;
  readonly output: O;
};

export const GRPC_WEB = { 'content-type': 'application/grpc-web+proto' } as const;

export function framed(message: Uint8Array, flags = 0): Uint8Array {
  const frame = Buffer.concat([Uint8Array.of(flags, 0, 0, 0, 0), message]);
  frame.writeUInt32BE(message.length, 1);
  return new Uint8Array(frame);
}

export class GrpcWebCall<I extends DescMessage, O extends DescMessage> {
  readonly response: Promise<Response>;
  /** Empty until {@link read} has returned null. */
  trailers: Record<string, string> = {};
  /** How much of the requests the server has read. */
  takenBytes = 0;
  readonly #rpc: Rpc<I, O>;
  readonly #hungUp = new AbortController();
  /** Null: the end of the requests. */
  readonly #unsent: (Uint8Array | null)[] = [];
  #wake = () => {};
  #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  #held: Buffer = Buffer.alloc(0);

  constructor(send: Send, rpc: Rpc<I, O>, metadata: Readonly<Record<string, string>> = {}) {
    this.#rpc = rpc;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>) => {
      if (this.#unsent.length === 0) await new Promise<void>((wake) => (this.#wake = wake));
      const chunk = this.#unsent.shift();
      if (!chunk) return controller.close();
      this.takenBytes += chunk.length;
      controller.enqueue(chunk);
    };
    const body = new ReadableStream({ pull }, { highWaterMark: 0 });
    const headers = { ...GRPC_WEB, ...metadata };
    const init = { method: 'POST', headers, body, duplex: 'half', signal: this.#hungUp.signal };
    this.response = send(`/${rpc.parent.typeName}/${rpc.name}`, init);
    // A test that cancels does not read the response.
    this.response.catch(() => {});
  }

  write(...requests: MessageInitShape<I>[]): this {
    const { input } = this.#rpc;
    const frames = requests.map((request) => framed(toBinary(input, create(input, request))));
    return this.writeBytes(new Uint8Array(Buffer.concat(frames)));
  }

  writeBytes(chunk: Uint8Array | null): this {
    this.#unsent.push(chunk);
    this.#wake();
    return this;
  }

  end(): this {
    return this.writeBytes(null);
  }

  cancel(): void {
    this.#hungUp.abort();
  }

  /** The next response. Null: the trailers have come. */
  async read(): Promise<MessageShape<O> | null> {
    if ('grpc-status' in this.trailers) return null;
    const prefix = await this.#take(5);
    const payload = await this.#take(prefix.readUInt32BE(1));
    if (prefix[0] === 0) return fromBinary(this.#rpc.output, new Uint8Array(payload));
    const lines = `${payload}`.matchAll(/^([^:\r\n]+):(.*)$/gm);
    this.trailers = Object.fromEntries([...lines].map(([, name, value]) => [name, value]));
    return null;
  }

  /** The next response. @throws Error with the status if the call has ended */
  async next(): Promise<MessageShape<O>> {
    return must(await this.read(), `a response, but: ${JSON.stringify(this.trailers)}`);
  }

  /** Skips all responses. @returns the code and the message, such as `5 unknown service` */
  async status(): Promise<string> {
    while ((await this.read()) !== null);
    const { 'grpc-status': code, 'grpc-message': message = '' } = this.trailers;
    return `${code} ${decodeURIComponent(message)}`.trim();
  }

  async #take(bytes: number): Promise<Buffer> {
    this.#reader ??= must((await this.response).body, 'a response has a body').getReader();
    const chunks: Uint8Array[] = [this.#held];
    for (let length = this.#held.length; length < bytes; ) {
      const chunk = must((await this.#reader.read()).value, 'the response ends with trailers');
      chunks.push(chunk);
      length += chunk.length;
    }
    const all = chunks.length > 1 ? Buffer.concat(chunks) : this.#held;
    this.#held = all.subarray(bytes);
    return all.subarray(0, bytes);
  }
}

/** Calls a deployment by its binding, with this metadata in each call. */
export function grpcWebClient(
  binding: { fetch(url: string, init: RequestInit): Promise<Response> },
  metadata: Readonly<Record<string, string>> = {},
) {
  const send: Send = (path, init) => binding.fetch(`http://etcd${path}`, init);
  return <I extends DescMessage, O extends DescMessage>(rpc: Rpc<I, O>, more = {}) =>
    new GrpcWebCall(send, rpc, { ...metadata, ...more });
}
