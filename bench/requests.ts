import { intBetween, seededPrng } from '../src/shared/lib/prng.ts';
import type { LoadSpec } from './load.ts';

/**
 * The number of requests that are prepared before a run and then repeated, so that drawing keys
 * takes no time of the generator.
 */
const preparedByDefault = 2_000;

export const putPath = '/v3/kv/put';
const rangePath = '/v3/kv/range';

export interface PreparedRequests {
  readonly path: string;
  readonly bodies: readonly string[];
}

/** The same requests for every system, in an order that depends on the seed. */
export function prepareRequests(
  spec: Pick<LoadSpec, 'kind' | 'keys' | 'valueBytes' | 'prepared'>,
  seed: number,
): PreparedRequests {
  const { kind, keys, valueBytes, prepared = preparedByDefault } = spec;
  const prng = seededPrng(seed);
  const value = encodedValue(valueBytes);
  const bodies = Array.from({ length: prepared }, () => {
    const key = encodedKey(intBetween(prng, 1, keys));
    if (kind === 'put') return JSON.stringify({ key, value });
    return JSON.stringify(kind === 'ser' ? { key, serializable: true } : { key });
  });
  return { path: kind === 'put' ? putPath : rangePath, bodies };
}

/** A path of the API below that of the endpoint, which a named cluster has. */
export function pathBelow(endpoint: URL, path: string): string {
  return endpoint.pathname.replace(/\/$/, '') + path;
}

/** The same as whole HTTP requests. @param headers more of them, each with its line end */
export function httpRequests(
  url: URL,
  spec: Parameters<typeof prepareRequests>[0],
  seed: number,
  headers = '',
): Buffer[] {
  const { path, bodies } = prepareRequests(spec, seed);
  return bodies.map((body) => httpRequest(url, path, body, headers));
}

export function httpRequest(url: URL, path: string, body: string, headers = ''): Buffer {
  return Buffer.from(
    `POST ${pathBelow(url, path)} HTTP/1.1\r\nHost: ${url.host}\r\nContent-Type: application/json\r\n` +
      `${headers}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
}

/** In base64, as the gateway requires. */
export function encodedKey(n: number): string {
  return base64(`bench${String(n).padStart(8, '0')}`);
}

export function encodedValue(bytes: number): string {
  return base64('x'.repeat(bytes));
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
