/** The message of any thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/**
 * An error for a constant of a module, without a stack trace. For a trace through the top level of
 * the Worker, V8 would parse all of it a second time, in each isolate.
 */
export function constantError(message: string, prototype: Error = Error.prototype): Error {
  return Object.assign(Object.create(prototype), { message });
}
