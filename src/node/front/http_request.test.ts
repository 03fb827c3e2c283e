import { describe, expect, it } from 'vitest';
import { HeadReader } from './http_head.ts';
import { RequestFollower } from './http_request.ts';

const BODY = '{"key":"Zm9v"}';
const HEAD = [
  'POST /v3/kv/range HTTP/1.1',
  'Host: 127.0.0.1:2379',
  'User-Agent: curl/8.5.0',
  'Accept: */*',
  `Content-Length: ${BODY.length}`,
  'Content-Type: application/x-www-form-urlencoded',
];

const bytesOf = (lines: readonly string[], newline = '\r\n'): Buffer =>
  Buffer.from([...lines, '', BODY].join(newline));

function read(lines: readonly string[], reader = new HeadReader()) {
  return reader.read(bytesOf(lines))?.head.call ?? null;
}

/** HEAD with one line replaced or added. */
function head(change: string, instead = ''): string[] {
  return HEAD.some((line) => line === instead)
    ? HEAD.map((line) => (line === instead ? change : line))
    : [...HEAD, change];
}

describe('a request in the usual form', () => {
  it('is parsed', () => {
    expect(read(HEAD)).toMatchObject({
      method: { path: '/v3/kv/range' },
      context: { token: null, timeoutMs: null },
    });
  });

  it('may have Connection: keep-alive, which is the default', () => {
    expect(read(head('Connection: keep-alive'))).not.toBeNull();
  });

  it.each([
    ['Authorization: abc.1', { token: 'abc.1' }],
    ['authorization: Bearer abc.1', { token: 'abc.1' }],
    ['Grpc-Timeout: 2S', { timeoutMs: 2_000 }],
    ['Grpc-Timeout: 0m', { timeoutMs: null }],
    ['Grpc-Metadata-Hasleader: true', { requireLeader: true }],
  ])('may have %s', (line, context) => {
    expect(read(head(line))?.context).toMatchObject(context);
  });

  it('is parsed again after another head', () => {
    const reader = new HeadReader();
    const heads = [head('Authorization: a'), head('Authorization: b'), HEAD];
    expect(heads.map((lines) => read(lines, reader)?.context.token)).toEqual(['a', 'b', null]);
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
    'two lengths': head(`content-length: ${BODY.length}`),
    'a length with a sign': head(`Content-Length: +${BODY.length}`, HEAD[4]),
    'no length': HEAD.filter((line) => line !== HEAD[4]),
    'a chunked body': head('Transfer-Encoding: chunked'),
    'two hosts': head('Host: elsewhere'),
    'no host': HEAD.filter((line) => line !== HEAD[1]),
    'a space before the colon': head('Accept : */*', HEAD[3]),
    'a folded header': head(' more'),
    'a line that ends early': head('Accept: a\nContent-Length: 3', HEAD[3]),
    'a carriage return alone': head('Accept: a\rb', HEAD[3]),
    'a connection to be closed': head('Connection: close'),
    'an unknown header': head('X-Http-Method-Override: GET'),
  };

  it.each(Object.keys(unusual))('%s', (name) => {
    expect(read(unusual[name] ?? [])).toBeNull();
  });

  it('a host name that is not local, at a port on loopback', () => {
    const named = head('Host: evil.example:2379', HEAD[1]);
    expect(read(named, new HeadReader(true))).toBeNull();
    expect(read(named)).not.toBeNull();
    expect(read(HEAD, new HeadReader(true))).not.toBeNull();
  });

  it('an incomplete head', () => {
    expect(new HeadReader().read(Buffer.from('POST /v3/kv/range HTTP/1.1\r\n'))).toBeNull();
    expect(new HeadReader().read(bytesOf(HEAD, '\n'))).toBeNull();
  });
});

describe('the requests that pass to the member', () => {
  const [call, other] = [bytesOf(HEAD), bytesOf(head('Origin: null'))];

  it('end at the last of enough calls in a row', () => {
    const follower = new RequestFollower(2);
    const rests = [call, call, other, call, call].map((bytes) => follower.follow(bytes).rest);
    expect([rests, follower.isAtCall]).toEqual([[null, null, null, null, call], true]);
  });

  it('each get the credential of the connection, wherever their bodies are split', () => {
    const follower = new RequestFollower(Infinity, 'me');
    const pieces = [call.subarray(0, -3), Buffer.concat([call.subarray(-3), call, call])];
    const passed = Buffer.concat(pieces.map((bytes) => follower.follow(bytes).passed));
    expect(String(passed)).toBe(String(bytesOf(head('x-edgetcd-certificate: me'))).repeat(3));
  });
});
