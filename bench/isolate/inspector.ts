import { once } from 'node:events';
import { WebSocket } from 'ws';
import { must } from '../../src/shared/lib/assert.ts';

/** The memory of an isolate in bytes, garbage included. */
export interface IsolateMemory {
  /** Objects, strings and code in V8's heap. */
  readonly heap: number;
  /** The contents of ArrayBuffers, which lie outside the heap. */
  readonly buffers: number;
}

interface HeapUsage {
  readonly usedSize: number;
  readonly embedderHeapUsedSize: number;
  readonly backingStorageSize: number;
}

/** V8's inspector in a workerd process that has one isolate. */
export class Inspector {
  readonly #socket: WebSocket;
  #lastId = 0;
  readonly #waiting = new Map<number, (result: unknown) => void>();

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('message', (data: Buffer) => {
      const { id, result } = JSON.parse(data.toString()) as { id?: number; result?: unknown };
      if (id === undefined) return;
      this.#waiting.get(id)?.(result);
      this.#waiting.delete(id);
    });
  }

  static async connect(port: number): Promise<Inspector> {
    const list = await fetch(`http://127.0.0.1:${port}/json`);
    const targets = (await list.json()) as { webSocketDebuggerUrl: string }[];
    const { webSocketDebuggerUrl } = must(targets[0], 'the process has an isolate');
    const socket = new WebSocket(webSocketDebuggerUrl, { perMessageDeflate: false });
    await once(socket, 'open');
    return new Inspector(socket);
  }

  /** Reads the memory, after a full collection if `live`. */
  async memory(live: boolean): Promise<IsolateMemory> {
    if (live) await this.call('HeapProfiler.collectGarbage');
    const usage = (await this.call('Runtime.getHeapUsage')) as HeapUsage;
    const { usedSize, embedderHeapUsedSize, backingStorageSize } = usage;
    return { heap: usedSize + embedderHeapUsedSize, buffers: backingStorageSize };
  }

  call(method: string, params: object = {}): Promise<unknown> {
    const id = ++this.#lastId;
    this.#socket.send(JSON.stringify({ id, method, params }));
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }

  close(): void {
    this.#socket.terminate();
  }
}
