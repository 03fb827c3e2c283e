import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { ERRORS } from '../../shared/api/errors/error.ts';
import { Console } from '../common/console.ts';
import { backoff, nextBackoffMs, SupervisedMember } from './member_process.ts';

test('the delay doubles up to its maximum, and resets after a long life', () => {
  const waits: number[] = [];
  let waitMs: number | null = null;
  for (let i = 0; i < 7; i++) {
    waitMs = nextBackoffMs(waitMs, 1_000);
    waits.push(waitMs);
  }
  expect(waits).toEqual([500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000]);
  expect(nextBackoffMs(waitMs, backoff.resetAfterMs)).toBe(500);
});

/** The final probe of a member whose n-th status response is `answer(n)`. */
async function probeOf(answer: (count: number) => readonly [number, string]) {
  let count = 0;
  const server = createServer((request, response) => {
    if (request.url === '/health') return response.writeHead(200).end('{"health":"true"}');
    const [status, message] = answer(++count);
    return response.writeHead(status).end(JSON.stringify({ message }));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const member = new SupervisedMember({
    name: 'm1',
    url: `http://127.0.0.1:${port}`,
    spec: { script: '', bindings: {}, persistPath: '', listeners: [] },
    restart: false,
    console: new Console('error'),
    onProcess: () => {},
  });
  try {
    return await member.waitUntilReady(() => false);
  } finally {
    server.close();
  }
}

test('a member whose leader is about to enable authentication is not reported as closed', async () => {
  const [, closed] = ERRORS.closed;
  const probe = await probeOf((count) => (count < 5 ? [503, closed] : [400, 'log in']));
  expect(probe).toEqual({ state: 'ready', memberId: null, leaderId: null });
});

test('a member that stays closed is reported as closed', async () => {
  const [, closed] = ERRORS.closed;
  const probe = await probeOf(() => [503, closed]);
  expect(probe).toMatchObject({ state: 'ready', closed: true });
});
