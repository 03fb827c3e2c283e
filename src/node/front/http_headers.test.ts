import { expect, test } from 'vitest';
import { endToEndHeaders, requestHeaders } from './http_headers.ts';

const raw = [
  ...['Host', 'proxy.example', 'Connection', 'close, X-Private', 'X-Private', '1'],
  ...['Keep-Alive', '5', 'TE', 'trailers', 'Transfer-Encoding', 'chunked', 'Upgrade', 'h2c'],
  ...['Accept', 'a', 'accept', 'b', 'Authorization', 'token'],
];

test('headers of a single connection are removed; others keep their spelling', () => {
  expect(endToEndHeaders(raw)).toEqual([
    ...['Host', 'proxy.example', 'Accept', 'a', 'accept', 'b', 'Authorization', 'token'],
  ]);
});

test('a member gets the address of the client', () => {
  const sender = { address: '10.0.0.9', scheme: 'http' } as const;
  expect(requestHeaders(raw, 'member:2379', sender)).toEqual([
    ...['Host', 'member:2379'],
    ...['Accept', 'a', 'accept', 'b', 'Authorization', 'token'],
    ...['X-Forwarded-For', '10.0.0.9', 'X-Forwarded-Host', 'proxy.example'],
    ...['X-Forwarded-Proto', 'http'],
  ]);
});

test('each of several proxies adds its client', () => {
  const before = [
    ...['X-Forwarded-For', '1.1.1.1', 'Host', 'second'],
    ...['X-Forwarded-Host', 'first', 'X-Forwarded-Proto', 'https', 'Content-Length', '9'],
  ];
  const sender = { address: '2.2.2.2', scheme: 'http' } as const;
  expect(requestHeaders(before, 'm', sender)).toEqual([
    ...['Host', 'm', 'X-Forwarded-For', '1.1.1.1, 2.2.2.2'],
    ...['X-Forwarded-Host', 'first', 'X-Forwarded-Proto', 'https'],
  ]);
});
