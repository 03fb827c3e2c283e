import { randomLeaseId } from '../lease_id.ts';

/** The code that a response resumes makes its next call within so many microtasks. */
const MICROTASKS = 100;

/**
 * Cloudflare documents so many calls through service bindings for one request. A client that begins
 * more of them apart has probably outlived its `request`, and serves other visitors.
 */
const STARTS_MAX = 32;

/**
 * Names the Worker request of each call through a service binding. Many requests may share a
 * client, and must not wait for each other's connections. But no other request runs between two
 * microtasks. So calls that begin together get one id, and pass it on to those that follow at once
 * on their responses.
 */
export class InvocationIds {
  #startsLeft: number;
  #requestId: string | null = null;
  #id: string | null = null;
  #microtasksLeft = 0;

  /** @param isOneRequest the app has said so, by the option `request` */
  constructor(isOneRequest: boolean) {
    this.#startsLeft = isOneRequest ? STARTS_MAX : 0;
  }

  /** The id for a call that begins now. */
  current(): string {
    const id = this.#id ?? this.#start();
    this.resume(id);
    return id;
  }

  /** The request with this id is running. */
  resume(id: string): void {
    const isNew = this.#id === null;
    this.#id = id;
    this.#microtasksLeft = MICROTASKS;
    if (isNew) void this.#forget();
  }

  #start(): string {
    if (this.#startsLeft-- <= 0 || this.#requestId === null) {
      // The tests of apps often mock `crypto.randomUUID` for their own ids.
      this.#requestId = `${randomLeaseId()}`;
    }
    return this.#requestId;
  }

  async #forget(): Promise<void> {
    while (this.#microtasksLeft-- > 0) await null;
    this.#id = null;
  }
}
