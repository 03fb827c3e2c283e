const POLL_MS = 250;
/** A member's timers stand still for as long as the step, which must not last for an election. */
const STEP_MS_MAX = 1_000;

/**
 * Calls back when the wall clock is set back. In workerd, an object's clock and its timers then
 * stand still until the wall clock has caught up.
 * @returns the function that stops it
 */
export function whenClockIsSetBack(callback: (stepMs: number) => void): () => void {
  const offset = (): number => Date.now() - performance.now();
  let lastMs = offset();
  const timer = setInterval(() => {
    // A pause between the two readings makes the offset too small, but hardly twice in a row.
    const offsetMs = Math.max(offset(), offset());
    const stepMs = lastMs - offsetMs;
    lastMs = offsetMs;
    if (stepMs > STEP_MS_MAX) callback(stepMs);
  }, POLL_MS).unref();
  return () => clearInterval(timer);
}
