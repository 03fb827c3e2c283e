/** The part of the module `cloudflare:workers` that the Worker uses. */
export class DurableObject {
  readonly ctx: unknown;
  readonly env: unknown;

  constructor(ctx: unknown, env: unknown) {
    this.ctx = ctx;
    this.env = env;
  }
}

export { DurableObject as WorkerEntrypoint };
