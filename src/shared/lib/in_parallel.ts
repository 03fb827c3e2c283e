/** After an error it waits for the work in flight, so that no write outlasts the call. */
export async function inParallel<T, R>(
  items: readonly T[],
  lanes: number,
  work: (item: T) => Promise<R>,
): Promise<R[]> {
  const waiting = items.entries();
  const results: R[] = [];
  const errors: unknown[] = [];
  const lane = async () => {
    for (const [index, item] of waiting) if (errors.length === 0) results[index] = await work(item);
  };
  await Promise.all(
    Array.from({ length: lanes }, () => lane().catch((error) => errors.push(error))),
  );
  if (errors.length > 0) throw errors[0];
  return results;
}
