import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http';
import { text } from 'node:stream/consumers';

export interface MemberResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/**
 * Sends a GET, or a POST with this content. It does not use fetch, which refuses some ports that a
 * member may listen on.
 */
export function requestMember(
  url: string,
  timeoutMs: number,
  content?: { readonly body: string | Uint8Array; readonly headers?: OutgoingHttpHeaders },
): Promise<MemberResponse> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(timeoutMs);
    const method = content ? 'POST' : 'GET';
    const options = { method, headers: content?.headers ?? {}, agent: false, signal };
    const sent = request(url, options, (response) => {
      const { statusCode: status = 0, headers } = response;
      text(response).then((body) => resolve({ status, headers, body }), reject);
    });
    sent.on('error', reject).end(content?.body);
  });
}
