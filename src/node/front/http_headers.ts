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
  /** Undefined for a connection without an address. */
  readonly address: string | undefined;
  readonly scheme: 'http' | 'https';
}

/** The headers of a request to a member, without those that say where its body ends. */
export function requestHeaders(raw: RawHeaders, host: string, sender: Sender): string[] {
  const before = values(raw, 'x-forwarded-for');
  const headers = ['Host', host, ...endToEndHeaders(raw, REPLACED)];
  headers.push('X-Forwarded-For', [...before, sender.address ?? 'unknown'].join(', '));
  // Of several proxies in a row, the first one knows the host that the client requested.
  const [requested] = [...values(raw, 'x-forwarded-host'), ...values(raw, 'host')];
  if (requested !== undefined) headers.push('X-Forwarded-Host', requested);
  const [scheme = sender.scheme] = values(raw, 'x-forwarded-proto');
  headers.push('X-Forwarded-Proto', scheme);
  return headers;
}

/** The headers whose names do not match. */
export function without(raw: RawHeaders, names: RegExp): string[] {
  return [...pairs(raw)].filter(([name]) => !names.test(name)).flat();
}

export function values(raw: RawHeaders, wanted: string): string[] {
  return raw.filter((_, i) => i % 2 === 1 && raw[i - 1]?.toLowerCase() === wanted);
}

function namedByConnection(raw: RawHeaders): ReadonlySet<string> {
  const names = values(raw, 'connection').flatMap((value) => value.toLowerCase().split(','));
  return new Set(names.map((name) => name.trim()));
}

export function* pairs(raw: RawHeaders): Generator<readonly [name: string, value: string]> {
  for (let i = 0; i + 1 < raw.length; i += 2) yield [raw[i] ?? '', raw[i + 1] ?? ''];
}
