import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { connect, constants } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { startWebConverter } from './web_converter.ts';

const host = '127.0.0.1';
const WEB = { 'content-type': 'application/grpc-web+proto' };

function frame(text: string, flags = 0): Buffer {
  const bytes = Buffer.concat([Buffer.of(flags, 0, 0, 0, 0), Buffer.from(text)]);
  bytes.writeUInt32BE(text.length, 1);
  return bytes;
}
const OK = frame('grpc-status:0\r\n', 0x80);

/** A converter in front of this Worker, and a connection to it. */
async function before(listener: RequestListener) {
  const worker = createServer(listener);
  await once(worker.listen(0, host), 'listening');
  const address = { host, port: (worker.address() as AddressInfo).port };
  const converter = await startWebConverter({ host, port: 0 }, () => address);
  const url = `http://${host}:${converter.port}`;
  const session = connect(url).on('error', () => undefined);
  onTestFinished(() => {
    session.destroy();
    converter.close();
    worker.close().closeAllConnections();
  });
  const call = (more = {}) =>
    session
      .request({
        ':method': 'POST',
        ':path': '/a.B/C',
        'content-type': 'application/grpc',
        a: 'b',
        ...more,
      })
      .on('error', () => undefined);
  return { call, url, worker };
}

it('converts a call, however the response is cut', async () => {
  const messages = Buffer.concat([frame('one'), frame(''), frame('\x7f'.repeat(0x80))]);
  const whole = Buffer.concat([messages, frame('grpc-status:5\r\ngrpc-message: a: b\r\n', 0x80)]);
  let [step, seen] = [0, {}];
  const { call, url } = await before(async (request, response) => {
    seen = { ...request.headers, url: request.url, body: Buffer.concat(await request.toArray()) };
    response.writeHead(200, { ...WEB, 'content-length': whole.length });
    for (let at = 0; at < whole.length; at += step) {
      response.write(whole.subarray(at, at + step));
      await sleep(1);
    }
    response.end();
  });
  for (step of [1, 7, whole.length]) {
    const stream = call().end(frame('request'));
    const [[headers], [trailers], body] = await Promise.all([
      once(stream, 'response'),
      once(stream, 'trailers'),
      stream.toArray(),
    ]);
    expect(headers['content-type']).toBe('application/grpc');
    expect(headers['content-length']).toBeUndefined();
    expect(Buffer.concat(body)).toEqual(messages);
    expect(trailers).toMatchObject({ 'grpc-status': '5', 'grpc-message': 'a: b' });
  }
  expect(seen).toMatchObject({
    'content-type': 'application/grpc-web',
    a: 'b',
    host: new URL(url).host,
    url: '/a.B/C',
    body: frame('request'),
  });
});

it('gives the Worker a host, whatever etcdctl sends as its authority', async () => {
  const { call, url, worker } = await before(() => undefined);
  for (const [authority, expected] of [
    ['http://localhost:2379', 'localhost:2379'],
    ['#initially=[a:1;b:2]', new URL(url).host],
    ['etcd.example.com', 'etcd.example.com'],
  ]) {
    // A stream reaches the Worker before its first message.
    call({ ':authority': authority });
    expect((await once(worker, 'request'))[0].headers.host).toBe(expected);
  }
});

it('passes a large response to a slow client, after the Worker has closed', async () => {
  const large = frame('x'.repeat(300_000));
  const { call } = await before((_, response) => {
    response.writeHead(200, WEB).end(Buffer.concat([large, OK]));
  });
  const stream = call().end(frame('request'));
  const trailers = once(stream, 'trailers');
  await sleep(100);
  expect(Buffer.concat(await stream.toArray()).equals(large)).toBe(true);
  expect((await trailers)[0]['grpc-status']).toBe('0');
});

it('passes both directions at once, and ends a call whose client still sends', async () => {
  const { call } = await before((request, response) => {
    response.writeHead(200, WEB);
    request.on('data', (part) => (part.includes('last') ? response.end(OK) : response.write(part)));
  });
  const stream = call();
  for (const text of ['first', 'second']) {
    stream.write(frame(text));
    expect(await once(stream, 'data')).toEqual([frame(text)]);
  }
  stream.write(frame('last'));
  const [[trailers]] = await Promise.all([once(stream, 'trailers'), once(stream, 'close')]);
  expect(trailers['grpc-status']).toBe('0');
});

it.each([true, false])('resets the connection at a cancel; after a response: %s', async (has) => {
  const { call, worker } = await before((_, response) => {
    if (has) response.writeHead(200, WEB).write(frame('one'));
  });
  const stream = call().end(frame('request'));
  const [{ socket }] = await once(worker, 'request');
  if (has) await once(stream, 'data');
  stream.close(constants.NGHTTP2_CANCEL);
  expect(await once(socket, 'error')).toMatchObject([{ code: 'ECONNRESET' }]);
});

it.each(['end', 'destroy'] as const)('resets a call without trailers: %s', async (how) => {
  const { call } = await before((_, response) => {
    response.writeHead(200, WEB).write(frame('one'), () => response[how]());
  });
  const stream = call().end(frame('request')).resume();
  await once(stream, 'error');
  expect(stream.rstCode).toBe(constants.NGHTTP2_INTERNAL_ERROR);
});

it('passes other responses and HTTP/1 unchanged, and answers 502 without a Worker', async () => {
  const { call, url, worker } = await before((_, response) => response.writeHead(403).end('no'));
  const refused = call().end();
  expect(await once(refused, 'response')).toMatchObject({ 0: { ':status': 403 } });
  expect(`${await refused.toArray()}`).toBe('no');
  expect(await (await fetch(url)).text()).toBe('no');
  worker.close().closeAllConnections();
  expect(await once(call().end(), 'response')).toMatchObject({ 0: { ':status': 502 } });
});
