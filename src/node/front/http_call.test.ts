import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { httpLimits } from '../../shared/config/http.ts';
import { callOf, type HttpCall } from './http_call.ts';
import { HttpServer } from './http_server.ts';

const BODY = '{"key":"Zm9v"}';
const HEAD = [
  'POST /v3/kv/range HTTP/1.1',
  'Host: 127.0.0.1:2379',
  'User-Agent: curl/8.5.0',
  'Accept: */*',
  `Content-Length: ${BODY.length}`,
  'Content-Type: application/x-www-form-urlencoded',
];

/** The call of a request; null if it is for the member, and the status if the server refuses it. */
async function read(lines: readonly string[], isLoopback = false) {
  const [near, far] = duplexPair();
  let call: HttpCall | null | undefined;
  const server = new HttpServer(async (request, response) => {
    call = callOf(request, isLoopback);
    response.end();
  });
  server.take(far);
  const hasBody = lines.some((line) => /^content-length/i.test(line));
  near.write([...lines, '', hasBody ? BODY : ''].join('\r\n'));
  const [answer] = await once(near, 'data');
  server.close();
  return call === undefined ? Number(String(answer).split(' ')[1]) : call;
}

/** HEAD with one line replaced or added. */
function head(change: string, instead = ''): string[] {
  return HEAD.some((line) => line === instead)
    ? HEAD.map((line) => (line === instead ? change : line))
    : [...HEAD, change];
}

describe('a request in the usual form', () => {
  it('is parsed', async () => {
    expect(await read(HEAD)).toMatchObject({
      method: { path: '/v3/kv/range' },
      context: { token: null, timeoutMs: null },
    });
  });

  it.each(['keep-alive', 'close'])('may have Connection: %s', async (option) => {
    expect(await read(head(`Connection: ${option}`))).toMatchObject({ bodyBytes: BODY.length });
  });

  it.each([
    ['Authorization: abc.1', { token: 'abc.1' }],
    ['authorization: Bearer abc.1', { token: 'abc.1' }],
    ['Authorization: Basic YTpi', { token: 'Basic YTpi' }],
    ['Grpc-Timeout: 2S', { timeoutMs: 2_000 }],
    ['Grpc-Timeout: 0m', { timeoutMs: null }],
    ['Grpc-Metadata-Hasleader: true', { requireLeader: true }],
  ])('may have %s', async (line, context) => {
    expect(await read(head(line))).toMatchObject({ context });
  });
});

describe('requests that only the member handles', () => {
  const unusual: Readonly<Record<string, string[]>> = {
    'another method': head('GET /v3/kv/range HTTP/1.1', HEAD[0]),
    'another version': head('POST /v3/kv/range HTTP/1.0', HEAD[0]),
    'a path without a fast path': head('POST /v3/kv/compaction HTTP/1.1', HEAD[0]),
    'a query': head('POST /v3/kv/range?a=b HTTP/1.1', HEAD[0]),
    'an empty token': head('Authorization:'),
    'two tokens': [...head('Authorization: a'), 'Authorization: b'],
    'a long token': head(`Authorization: ${'a'.repeat(2_000)}`),
    'a malformed deadline': head('Grpc-Timeout: 1'),
    'a deadline that has passed': head('Grpc-Timeout: -1S'),
    'a deadline in a million hours': head('Grpc-Timeout: 1000000H'),
    'an origin': head('Origin: http://example.com'),
    'no length': HEAD.filter((line) => line !== HEAD[4]),
    'a chunked body': head('Transfer-Encoding: chunked', HEAD[4]),
    'a long body': head(`Content-Length: ${httpLimits.callBytesMax + 1}`, HEAD[4]),
    'an unknown header': head('X-Http-Method-Override: GET'),
  };

  it.each(Object.keys(unusual))('%s', async (name) => {
    expect(await read(unusual[name] ?? [])).toBeNull();
  });

  it('a host name that is not local, at a port on loopback', async () => {
    const named = head('Host: evil.example:2379', HEAD[1]);
    expect(await read(named, true)).toBeNull();
    expect(await read(named)).toMatchObject({ bodyBytes: BODY.length });
    expect(await read(HEAD, true)).toMatchObject({ bodyBytes: BODY.length });
  });
});

describe('requests that reach neither a session nor the member', () => {
  const malformed: Readonly<Record<string, string[]>> = {
    'two lengths': head(`content-length: ${BODY.length}`),
    'a length with a sign': head(`Content-Length: +${BODY.length}`, HEAD[4]),
    'two hosts': head('Host: elsewhere'),
    'no host': HEAD.filter((line) => line !== HEAD[1]),
    'a space before the colon': head('Accept : */*', HEAD[3]),
    'a folded header': head(' more'),
    'a line that ends early': head('Accept: a\nContent-Length: 3', HEAD[3]),
    'a carriage return alone': head('Accept: a\rb', HEAD[3]),
  };

  it.each(Object.keys(malformed))('%s', async (name) => {
    expect(await read(malformed[name] ?? [])).toBe(400);
  });
});
