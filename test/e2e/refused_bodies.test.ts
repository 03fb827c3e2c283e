import { once } from 'node:events';
import { connect } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freeFirstPort, Workshop } from './cluster.ts';

const workshop = new Workshop();
let port = 0;

beforeAll(async () => {
  port = await freeFirstPort();
  await workshop.launch({ dataDir: workshop.dataDir(), port, env: { EDGETCD_CLUSTERS: 'open' } });
}, 120_000);

afterAll(() => workshop.clear());

test.each([
  ['PUT /v3/keys/k', 2e6, false, 413],
  ['PUT /clusters/x/v3/keys/k', 2e6, false, 413],
  ['PUT /clusters/x/v3/keys/k', 2e7, false, 413],
  ['PUT /clusters/x/v3/keys/k', 2e7, true, 413],
  ['PUT /clusters/x/v3/keys/', 2e7, false, 400],
  ['POST /clusters/x/v3/kv/put', 2e7, false, 429],
  ['POST /v3/kv/put', 2e7, false, 429],
  ['POST /v3/kv/put', 2e7, true, 429],
  ['POST /v3/none', 2e7, false, 404],
])(
  '%s with %i bytes (chunked: %s) gets its %i',
  async (line, bytes, isChunked, status) => {
    const socket = connect({ host: '127.0.0.1', port }).on('error', () => undefined);
    const body = 'x'.repeat(bytes);
    const rest = isChunked
      ? `Transfer-Encoding: chunked\r\n\r\n${bytes.toString(16)}\r\n${body}\r\n0\r\n\r\n`
      : `Content-Length: ${bytes}\r\n\r\n${body}`;
    // Like many clients, this one reads only after it has sent everything.
    const failure = await new Promise((sent) =>
      socket.write(`${line} HTTP/1.1\r\nHost: 127.0.0.1\r\n${rest}`, sent),
    );
    expect(failure).toBeFalsy();
    expect(String(await once(socket, 'data'))).toContain(`HTTP/1.1 ${status} `);
    socket.destroy();
  },
  20_000,
);
