/** The code that a response resumes makes its next call within so many microtasks. */
const MICROTASKS = 100;

/**
 * Names the Worker request of each call through a service binding. Many requests may share a
 * client, and must not wait for each other's connections. But no other request runs between two
 * microtasks. So calls that begin together get one id, and pass it on to those that follow at once
 * on their responses.
 */
export class InvocationIds {
  readonly #isOneRequest: boolean;
  #id: string | null = null;
  #microtasksLeft = 0;

  /** @param isOneRequest the app has said so, by the option `request` */
  constructor(isOneRequest: boolean) {
    this.#isOneRequest = isOneRequest;
  }

  /** The id for a call that begins now. */
  current(): string {
    const id = this.#id ?? crypto.randomUUID();
    this.resume(id);
    return id;
  }

  /** The request with this id is running. */
  resume(id: string): void {
    const isNew = this.#id === null;
    this.#id = id;
    this.#microtasksLeft = MICROTASKS;
    if (isNew && !this.#isOneRequest) void this.#forget();
  }

  async #forget(): Promise<void> {
    while (this.#microtasksLeft-- > 0) await null;
    this.#id = null;
  }
}
