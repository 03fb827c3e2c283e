const settled = Promise.resolve();

/**
 * Calls back after the current code has finished, before any other event. It uses a promise of the
 * engine, because workerd's `queueMicrotask` wraps each callback in a function of the platform. The
 * callback must not throw: the error would be an unhandled rejection.
 */
export function microtask(callback: () => void): void {
  void settled.then(callback);
}
