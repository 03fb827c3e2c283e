/**
 * The result of the work, or that of `late` after that time. The work then continues.
 * The timer ends with the wait, because the platform bills a pending one.
 */
export function raceTimer<T, L>(
  clock: { setTimer(callback: () => void, ms: number): () => void },
  ms: number,
  work: Promise<T>,
  late: () => L | Promise<L>,
): Promise<T | L> {
  let cancel = () => {};
  const due = new Promise<L>((resolve) => {
    cancel = clock.setTimer(() => resolve(late()), ms);
  });
  return Promise.race([work, due]).finally(cancel);
}
