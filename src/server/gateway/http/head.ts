/**
 * Sets the Content-Length that the response to GET would have on a response to HEAD. The router
 * removes the body, so it is measured here. Open-ended responses have no length.
 */
export async function sized(
  request: Request,
  answer: Response | Promise<Response>,
): Promise<Response> {
  const response = await answer;
  const isOpenEnded = response.headers.has('X-Accel-Buffering');
  const hasNoBody = response.status === 204 || response.status === 304;
  if (request.method !== 'HEAD' || hasNoBody || isOpenEnded) return response;
  const { byteLength } = await response.arrayBuffer();
  const { status, headers } = response;
  const measured = new Response(null, { status, headers });
  measured.headers.set('Content-Length', String(byteLength));
  return measured;
}
