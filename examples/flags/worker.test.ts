import { type Cluster, createCluster } from 'edgetcd/testing';
import { afterAll, beforeAll, expect, it } from 'vitest';
import app from './worker.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await createCluster({
    variables: { ETCD_ROOT_PASSWORD: 'secret', ALLOW_NONE_AUTHENTICATION: '' },
  });
});
afterAll(() => cluster.close());

/** A browser that keeps its cookie. */
function visitor(token = 'editor', FLAGS_TOKEN = 'editor') {
  let cookie = '';
  return async (method: string, path: string, value?: unknown) => {
    const body = value === undefined ? null : JSON.stringify(value);
    const init = { method, body, headers: { cookie, authorization: `Bearer ${token}` } };
    const response = await app.request(path, init, { ETCD: cluster.service(), FLAGS_TOKEN });
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
    return response;
  };
}

const send = visitor();

/** Reads the data of server-sent events, one after another. */
async function openLive() {
  const response = await app.request('/live', {}, { ETCD: cluster.service() });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  const next = async (): Promise<unknown> => {
    while (!text.includes('\n\n')) text += (await reader?.read())?.value ?? '';
    const [event = '', ...rest] = text.split('\n\n');
    text = rest.join('\n\n');
    return JSON.parse(event.replace('data: ', ''));
  };
  return { next, stop: () => reader?.cancel() };
}

it('writes, reads and deletes flags', async () => {
  expect((await send('PUT', '/flags/dark', true)).status).toBe(200);
  expect((await send('PUT', '/flags/share', { percent: 5 })).status).toBe(200);
  expect(await (await send('GET', '/flags')).json()).toEqual({ dark: true, share: { percent: 5 } });
  expect((await send('DELETE', '/flags/share')).status).toBe(200);
  expect((await send('DELETE', '/flags/share')).status).toBe(404);
  expect((await send('GET', '/flags/share')).status).toBe(404);
});

it('lets nobody write without the token, nor while there is none', async () => {
  for (const method of ['PUT', 'DELETE']) {
    expect((await visitor('guess')(method, '/flags/dark', false)).status).toBe(401);
    expect((await visitor('guess', '')(method, '/flags/dark', false)).status).toBe(403);
  }
  expect(await (await visitor('guess')('GET', '/flags/dark')).json()).toBe(true);
});

it('shows a change to its author at once, and to others within ten seconds', async () => {
  const other = visitor();
  await send('PUT', '/flags/dark', 'soon');
  expect(await (await other('GET', '/flags/dark')).json()).toBe(true);
  await cluster.clock.advance(10_000);
  expect(await (await other('GET', '/flags/dark')).json()).toBe('soon');
  await send('PUT', '/flags/dark', true);
  expect(await (await send('GET', '/flags/dark')).json()).toBe(true);
});

it('sends every change to open pages', async () => {
  const live = await openLive();
  expect(await live.next()).toEqual({ dark: true });
  await send('PUT', '/flags/dark', false);
  expect(await live.next()).toEqual({ dark: false });
  await send('DELETE', '/flags/dark');
  expect(await live.next()).toEqual({});
  await live.stop();
});
