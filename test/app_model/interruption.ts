import type { Site } from '../support/testing/site.ts';

export const WAYS = ['lost request', 'lost response', 'signal'] as const;

export interface Interruption {
  /** How many requests pass first. */
  readonly after: number;
  /** Only the requests from the first write on count. Most others just read the plan. */
  readonly isLate: boolean;
  readonly way: (typeof WAYS)[number];
}

/**
 * Runs a command whose requests stop at some point.
 * @param traffic runs before each request, and must not use the site's binding
 */
export async function interrupted<T>(
  { binding }: Site,
  { after, isLate, way }: Interruption,
  traffic: (hasWritten: boolean) => Promise<void>,
  command: () => Promise<T>,
): Promise<T> {
  const { fetch } = binding;
  const others = process.listeners('SIGINT');
  let [left, hasWritten, isCut, turn] = [after, false, false, Promise.resolve()];
  // The client does not repeat a request after this response, so the command ends at once.
  const refusal = () => Response.json({ code: 9, message: 'cut off' }, { status: 400 });
  binding.fetch = async (input, init) => {
    if (isCut) return refusal();
    hasWritten ||= `${init?.body}`.includes('"compare":[{');
    const isLast = (hasWritten || !isLate) && left-- === 0;
    turn = turn.then(() => traffic(hasWritten));
    await turn;
    const handler = process.listeners('SIGINT').find((each) => !others.includes(each));
    if (isLast && way === 'signal' && handler) handler('SIGINT');
    else if (isLast) {
      isCut = true;
      if (way === 'lost response') await (await fetch(input, init)).arrayBuffer();
      return refusal();
    }
    return fetch(input, init);
  };
  try {
    return await command();
  } finally {
    binding.fetch = fetch;
    await turn;
  }
}
