import { once } from 'node:events';
import {
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request,
} from 'node:http';
import { type Dial, dialer } from '../front/endpoints.ts';

export interface MemberResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

export interface MemberRequest {
  /** Makes it a POST. */
  readonly body?: string | Uint8Array;
  readonly headers?: OutgoingHttpHeaders;
  readonly dial?: Dial | undefined;
  /** A longer response is an error. */
  readonly bytesMax?: number;
}

/**
 * Sends one request on a connection of its own. It does not use fetch, which takes no certificates
 * and refuses some ports that a member may listen on.
 */
export async function requestMember(
  url: string,
  timeoutMs: number,
  { body, headers, dial = dialer(), bytesMax = Infinity }: MemberRequest = {},
): Promise<MemberResponse> {
  const target = new URL(url);
  const sent = request({
    method: body === undefined ? 'GET' : 'POST',
    path: target.pathname + target.search,
    headers: { host: target.host, ...headers },
    createConnection: () => dial(target),
    signal: AbortSignal.timeout(timeoutMs),
  });
  sent.end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  sent.on('error', (error) => response.destroy(error));
  let text = '';
  for await (const part of response.setEncoding('utf8')) {
    text += part;
    if (text.length > bytesMax) throw new Error(`the response is longer than ${bytesMax} bytes`);
  }
  return { status: response.statusCode ?? 0, headers: response.headers, body: text };
}
