import { requestOf } from './http/body.ts';
import { OPEN_ENDED } from './streams/open_stream.ts';

/**
 * Calls the gateway from the same Worker. No connection lies in between, so this function does what
 * the platform's fetch does with a signal: it sends nothing once the signal has fired, and it fails
 * the response or its body when the signal fires later.
 */
export async function fetchEmbedded(
  serve: (request: Request) => Promise<Response>,
  input: RequestInfo | URL,
  init?: RequestInit,
): Promise<Response> {
  const request = requestOf(input, init);
  const { signal } = request;
  signal.throwIfAborted();
  const aborted = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason));
  });
  const served = serve(request);
  const response = await Promise.race([served, aborted]).catch((error: unknown) => {
    // A stream that opens later would stay open at its member.
    served.then(({ body }) => body?.cancel()).catch(() => {});
    throw error;
  });
  const isOpenEnded = response.headers.get('cache-control') === OPEN_ENDED['Cache-Control'];
  if (!isOpenEnded || response.body === null) return response;
  return new Response(untilAborted(response.body, aborted), response);
}

function untilAborted(body: ReadableStream<Uint8Array>, aborted: Promise<never>): ReadableStream {
  const reader = body.getReader();
  const cancel = (reason: unknown) => reader.cancel(reason).catch(() => {});
  return new ReadableStream({
    start(controller) {
      aborted.catch((reason: unknown) => {
        controller.error(reason);
        return cancel(reason);
      });
    },
    async pull(controller) {
      const { done, value } = await reader.read();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel,
  });
}
