import { connect } from 'node:net';

/** A request as load balancers, proxies and scripts send it, and the response of a client port. */
export interface RequestForm {
  readonly what: string;
  /** One character for each byte. */
  readonly text: string;
  /** The status codes of the responses, in order. */
  readonly statuses: readonly number[];
  /** Whether the server then closes the connection. */
  readonly closes: boolean;
}

const BODY = '{"key":"Zm9v"}';
const LENGTH = `Content-Length: ${BODY.length}`;
const CHUNK = `e\r\n${BODY}\r\n0\r\n`;
const GET = 'GET /version HTTP/1.1';
const POST = 'POST /v3/kv/range HTTP/1.1';
const HOST = 'Host: localhost';

function text(lines: readonly string[], body = ''): string {
  return [...lines, '', body].join('\r\n');
}

function answered(what: string, request: string, ...statuses: number[]): RequestForm {
  return { what, text: request, statuses, closes: false };
}

function closed(what: string, request: string, ...statuses: number[]): RequestForm {
  return { what, text: request, statuses, closes: true };
}

function refused(what: string, lines: readonly string[], body = ''): RequestForm {
  return closed(what, text(lines, body), 400);
}

export const REQUEST_FORMS: readonly RequestForm[] = [
  closed('HTTP/1.0 without a Host', text(['GET /version HTTP/1.0']), 200),
  answered(
    'HTTP/1.0 with keep-alive',
    text(['GET /version HTTP/1.0', 'Connection: Keep-Alive']).repeat(2),
    ...[200, 200],
  ),
  closed('HTTP/1.0 with a body', text(['POST /v3/kv/range HTTP/1.0', LENGTH], BODY), 200),
  closed('Connection: close', text([GET, HOST, 'Connection: close']), 200),
  closed(
    'a request after Connection: close',
    text([GET, HOST, 'Connection: close']) + text([GET, HOST]),
    ...[200],
  ),
  answered('OPTIONS *', text(['OPTIONS * HTTP/1.1', HOST]), 200),
  closed('OPTIONS * of HTTP/1.0', text(['OPTIONS * HTTP/1.0']), 200),
  answered('OPTIONS /', text(['OPTIONS / HTTP/1.1', HOST]), 200),
  answered('an absolute URL', text(['GET http://localhost:1/version HTTP/1.1', HOST]), 200),
  answered(
    'an absolute URL with a body',
    text([POST.replace('/', 'http://127.0.0.1/'), HOST, LENGTH], BODY),
    200,
  ),
  answered('a chunked body', text([POST, HOST, 'transfer-encoding: Chunked'], `${CHUNK}\r\n`), 200),
  answered(
    'chunk extensions and trailers',
    text(
      [POST, HOST, 'Transfer-Encoding: chunked'],
      `${CHUNK.replace('e', 'e;a="b"')}X: y\r\n\r\n`,
    ),
    ...[200],
  ),
  answered(
    'Expect: 100-continue',
    text([POST, HOST, LENGTH, 'Expect: 100-continue'], BODY),
    100,
    200,
  ),
  answered(
    'an upgrade to HTTP/2',
    text([POST, HOST, LENGTH, 'Connection: Upgrade', 'Upgrade: h2c'], BODY),
    200,
  ),
  answered(
    'empty lines before requests',
    `\r\n${text([GET, HOST])}\r\n${text([GET, HOST])}`,
    200,
    200,
  ),
  answered('tabs around a value', text([GET, 'host:\tlocalhost\t']), 200),
  answered(
    'a long URL and a long header',
    text([`GET /version?${'x'.repeat(20_000)} HTTP/1.1`, HOST, `X: ${'y'.repeat(50_000)}`]),
    200,
  ),
  closed('an oversized head', text([GET, HOST, `X: ${'y'.repeat(200_000)}`]), 431),
  refused('no Host in HTTP/1.1', [GET]),
  refused('two Hosts', [GET, HOST, 'host: b']),
  refused('an invalid Host', [GET, 'Host: a b']),
  refused('an invalid target', ['GET version HTTP/1.1', HOST]),
  refused('a negative length', [POST, HOST, 'Content-Length: -1'], BODY),
  refused('a length in hexadecimal', [POST, HOST, 'Content-Length: 0xe'], BODY),
  refused('two lengths', [POST, HOST, LENGTH, 'content-length: 3'], BODY),
  refused('a list of lengths', [POST, HOST, 'Content-Length: 14, 14'], BODY),
  refused(
    'a length and a chunked body',
    [POST, HOST, LENGTH, 'Transfer-Encoding: chunked'],
    `${CHUNK}\r\n`,
  ),
  refused('an unknown transfer coding', [POST, HOST, 'Transfer-Encoding: gzip'], BODY),
  refused(
    'an unknown transfer coding before chunked',
    [POST, HOST, 'Transfer-Encoding: gzip, chunked'],
    `${CHUNK}\r\n`,
  ),
  refused(
    'a chunk without a size',
    [POST, HOST, 'Transfer-Encoding: chunked'],
    `z\r\n${BODY}\r\n0\r\n\r\n`,
  ),
  refused('a space before a colon', [GET, HOST, 'X : y']),
  refused('bytes that are not HTTP', ['\x01\x02\x03']),
  closed(
    'a malformed request after valid ones',
    text([POST, HOST, LENGTH], BODY) +
      text([GET, HOST]) +
      text([POST, HOST, 'Content-Length: x'], BODY),
    ...[200, 200, 400],
  ),
];

/**
 * Sends a request and returns the status codes of the responses: all until the server closes the
 * connection, if it should.
 * @param pieceBytes the size of each write
 */
export function statusesFor(
  port: number,
  { text: request, statuses, closes }: RequestForm,
  pieceBytes = request.length,
): Promise<number[]> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true, allowHalfOpen: true });
    let answers = '';
    const seen = (): number[] => {
      return [...answers.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, status]) => Number(status));
    };
    const finish = (): void => {
      socket.destroy();
      resolve(seen());
    };
    socket.on('data', (bytes) => {
      answers += bytes.toString('latin1');
      if (!closes && seen().length >= statuses.length) finish();
    });
    socket.on('end', finish).on('error', reject);
    for (let at = 0; at < request.length; at += pieceBytes) {
      socket.write(request.slice(at, at + pieceBytes), 'latin1');
    }
  });
}
