import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fetchWith, socketUrl } from './http_fetch.ts';

test('reaches a Unix socket by each form of its endpoint', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  const path = join(directory, 'etcd:2379');
  const server = createServer(({ url, headers }, response) =>
    response.end(`${headers.host} ${url}`),
  );
  onTestFinished(() => {
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });
  await once(server.listen(path), 'listening');
  for (const endpoint of [`unix://${path}`, `unix:${path}`, `unix://${relative('.', path)}`]) {
    const response = await fetchWith({ endpoints: [] })(`${socketUrl(endpoint)}/version?a=b`, {});
    expect(await response.text()).toBe('localhost /version?a=b');
  }
  expect(['unix:2379', 'http://unix'].map(socketUrl)).toEqual([null, null]);
});
