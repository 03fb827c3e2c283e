/**
 * Code that most isolates never run, and so need not compile. It keeps the module, because each
 * `import()` in the Workers runtime waits for the event loop. It keeps no pending promise, which
 * would never settle if the platform ended the request that has made it.
 *
 * Only an object may load one. The CPU limit can end a Worker's request in the middle of an import,
 * and the module then stays broken for the whole isolate.
 */
export class LazyModule<Module> {
  readonly #import: () => Promise<Module>;
  #loaded: Module | null = null;

  /** @param load only `() => import('…')`, which the build of `edgetcd/testing` looks for */
  constructor(load: () => Promise<Module>) {
    this.#import = load;
  }

  /** Null until a call of {@link load} has ended. */
  get loaded(): Module | null {
    return this.#loaded;
  }

  async load(): Promise<Module> {
    this.#loaded ??= await this.#import();
    return this.#loaded;
  }
}
