import { type Agent, type IncomingMessage, request } from 'node:http';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';

/** As much of `fetch` as the client uses. Node's own costs more CPU time than a member's put. */
export function lightFetch(agent: Agent) {
  return (url: string, { method, headers, body, signal }: RequestInit = {}): Promise<Response> =>
    new Promise((resolve, reject) => {
      const options = { agent, method, headers: headers as Record<string, string> };
      const sent = request(url, options, (response) => resolve(responseOf(response)));
      signal?.addEventListener('abort', () => sent.destroy());
      sent.on('error', reject).end(body ?? undefined);
    });
}

function responseOf(message: IncomingMessage): Response {
  let body: unknown;
  return {
    ok: message.statusCode === 200,
    status: message.statusCode,
    headers: { get: (name: string) => message.headers[name.toLowerCase()] ?? null },
    text: () => text(message),
    get body() {
      body ??= Readable.toWeb(message);
      return body;
    },
  } as Response;
}
