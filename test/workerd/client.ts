import { env, exports } from 'cloudflare:workers';
import { textOf, utf8 } from '../../src/shared/lib/bytes.ts';

export interface Answer {
  readonly status: number;
  readonly text: string;
  /** The body, if it is a JSON object. */
  readonly json: Readonly<Record<string, unknown>>;
}

export const base64 = (text: string): string => btoa(String.fromCharCode(...utf8(text)));
export const unbase64 = (text: string): string =>
  textOf(Uint8Array.from(atob(text), (character) => character.charCodeAt(0)));

/** The URL of the cluster that is tested: the deployment's own or a named one. */
export const URL_OF_CLUSTER = `http://edge.example${env.CLUSTER_PATH}`;

/** Sends one request to the cluster, like an external client. */
export function fetchEdge(path: string, init: RequestInit = {}): Promise<Response> {
  return exports.default.fetch(new Request(URL_OF_CLUSTER + path, init));
}

/** The object of a member. */
export function memberObject(name: string) {
  return env.MEMBER.getByName(`edgetcd${env.CLUSTER_PATH}/${name}`);
}

export function get(path: string, init: RequestInit = {}): Promise<Answer> {
  return answerOf(fetchEdge(path, init));
}

/** Calls a method; `endpoint` names a particular member. */
export function post(path: string, body: unknown, endpoint?: string): Promise<Answer> {
  const headers = endpoint === undefined ? {} : { 'x-etcd-endpoint': endpoint };
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return get(path, { method: 'POST', body: text, headers });
}

export async function answerOf(response: Promise<Response>): Promise<Answer> {
  const { status, text } = await response.then(async (each) => ({
    status: each.status,
    text: await each.text(),
  }));
  return { status, text, json: jsonOf(text) };
}

function jsonOf(text: string): Answer['json'] {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? { ...value } : {};
  } catch {
    return {};
  }
}

export function put(key: string, value: string, endpoint?: string): Promise<Answer> {
  return post('/v3/kv/put', { key: base64(key), value: base64(value) }, endpoint);
}

/** The value from a linearizable read, or null. */
export async function readValue(key: string, endpoint?: string): Promise<string | null> {
  const { status, text, json } = await post('/v3/kv/range', { key: base64(key) }, endpoint);
  if (status !== 200) throw new Error(`range: ${status} ${text}`);
  const kvs = json['kvs'] as readonly { value?: string }[] | undefined;
  return kvs?.[0] === undefined ? null : unbase64(kvs[0].value ?? '');
}

/** Retries until the response passes, because an election or a restart takes time. */
export async function until<T>(
  ask: () => Promise<T>,
  good: (answer: T) => boolean,
  timeoutMs = 30_000,
): Promise<T> {
  let deadline: number | undefined;
  for (;;) {
    const answer = await ask();
    if (good(answer)) return answer;
    // The first request of a file waits until the test runner has loaded the Worker.
    deadline ??= Date.now() + timeoutMs;
    if (Date.now() > deadline) throw new Error(`not in time; last: ${JSON.stringify(answer)}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Waits until a write succeeds at this member, or at any. */
export function untilWritable(endpoint?: string): Promise<Answer> {
  return until(
    () => put('ready', 'yes', endpoint),
    ({ status }) => status === 200,
  );
}
