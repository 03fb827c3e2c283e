/**
 * A violated invariant of the program. It is never caught to carry on: the member stops, and the
 * platform restarts it from its rows, the only state that is known to be good.
 */
export class InvariantError extends Error {
  override readonly name: string = 'InvariantError';
}

/** Checks an invariant, in production too. @throws InvariantError */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/** Returns the value, which the caller knows to exist. @throws InvariantError */
export function must<T>(value: T | null | undefined, message: string): T {
  if (value === null || value === undefined) throw new InvariantError(message);
  return value;
}

/** Closes a switch over a union: a missing case is a compile-time error. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${JSON.stringify(value)}`);
}
