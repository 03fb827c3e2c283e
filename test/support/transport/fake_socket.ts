/** One end of a WebSocket in memory. It records what it sends and delivers it to the other end. */
export class FakeSocket extends EventTarget {
  binaryType = 'blob';
  readyState = 1;
  accepted = false;
  /** If set, sending throws this error. */
  broken: Error | null = null;
  readonly sent: Uint8Array[] = [];
  #other: FakeSocket | null = null;

  /** Both ends of a connection. */
  static pair(): [FakeSocket, FakeSocket] {
    const [a, b] = [new FakeSocket(), new FakeSocket()];
    a.#other = b;
    b.#other = a;
    return [a, b];
  }

  get open(): boolean {
    return this.readyState === 1;
  }

  /** The socket as the code under test sees it; only the members that it uses exist. */
  get socket(): WebSocket {
    return this as unknown as WebSocket;
  }

  accept(): void {
    this.accepted = true;
  }

  send(message: Uint8Array): void {
    if (this.broken !== null) throw this.broken;
    if (!this.open) throw new TypeError('the socket is closed');
    this.sent.push(message.slice());
    const other = this.#other;
    if (other) queueMicrotask(() => other.deliver(message.slice().buffer as ArrayBuffer));
  }

  /** A message arrives at this end. */
  deliver(data: string | ArrayBuffer): void {
    this.dispatchEvent(new MessageEvent('message', { data }));
  }

  close(): void {
    if (!this.open) return;
    this.readyState = 3;
    this.dispatchEvent(new Event('close'));
    this.#other?.close();
  }
}
