/**
 * Whether one request may resolve a promise of another. Without this flag, a Worker would continue
 * the woken code in the wrong request. Other platforms do not tell requests apart.
 */
export function mayWakeOthers(): boolean {
  const { Cloudflare } = globalThis as {
    Cloudflare?: { compatibilityFlags?: Record<string, boolean> };
  };
  return (
    !Cloudflare || !!Cloudflare.compatibilityFlags?.['handle_cross_request_promise_resolution']
  );
}
