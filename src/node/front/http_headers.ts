/** Headers that apply to a single connection. */
const SINGLE_HOP: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

/** Headers that the proxy sets itself. */
const REPLACED: ReadonlySet<string> = new Set([
  'content-length',
  'expect',
  'host',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
]);

/** Alternating names and values, as in Node's `rawHeaders`. */
export type RawHeaders = readonly string[];

/** The headers to forward, with their original spelling. */
export function endToEndHeaders(
  raw: RawHeaders,
  excluded: ReadonlySet<string> = new Set(),
): string[] {
  const named = namedByConnection(raw);
  const kept: string[] = [];
  for (const [name, value] of pairs(raw)) {
    const lower = name.toLowerCase();
    if (SINGLE_HOP.has(lower) || named.has(lower) || excluded.has(lower)) continue;
    kept.push(name, value);
  }
  return kept;
}

/** The sender of a request, which the proxy reports to the member. */
export interface Sender {
  readonly address: string;
  readonly scheme: 'http' | 'https';
}

/**
 * The headers of a request to a member: those of the client, and the X-Forwarded headers about it.
 * @param bodyBytes null for a request without a body, which has no Content-Length
 */
export function requestHeaders(
  raw: RawHeaders,
  host: string,
  sender: Sender,
  bodyBytes: number | null,
): string[] {
  const before = values(raw, 'x-forwarded-for');
  const headers = ['Host', host, ...endToEndHeaders(raw, REPLACED)];
  headers.push('X-Forwarded-For', [...before, sender.address].join(', '));
  // Of several proxies in a row, the first one knows the host that the client requested.
  const [requested] = [...values(raw, 'x-forwarded-host'), ...values(raw, 'host')];
  if (requested !== undefined) headers.push('X-Forwarded-Host', requested);
  const [scheme = sender.scheme] = values(raw, 'x-forwarded-proto');
  headers.push('X-Forwarded-Proto', scheme);
  if (bodyBytes !== null) headers.push('Content-Length', String(bodyBytes));
  return headers;
}

/** A response head as text, for a connection that Node's HTTP server no longer writes to. */
export function headText(
  status: number,
  text: string,
  headers: RawHeaders,
  ...more: readonly string[]
): string {
  const lines = [...pairs(headers)].map(([name, value]) => `${name}: ${value}`);
  return [`HTTP/1.1 ${status} ${text}`, ...lines, ...more, '', ''].join('\r\n');
}

export function values(raw: RawHeaders, wanted: string): string[] {
  return [...pairs(raw)]
    .filter(([name]) => name.toLowerCase() === wanted)
    .map(([, value]) => value);
}

function namedByConnection(raw: RawHeaders): ReadonlySet<string> {
  const names = values(raw, 'connection').flatMap((value) => value.toLowerCase().split(','));
  return new Set(names.map((name) => name.trim()));
}

function* pairs(raw: RawHeaders): Generator<readonly [name: string, value: string]> {
  for (let i = 0; i + 1 < raw.length; i += 2) yield [raw[i] ?? '', raw[i + 1] ?? ''];
}
