import { expect, it } from 'vitest';
import { header, type Serve, Servers } from '../../test/support/client/fake_servers.ts';

it('joins fragments, and asks again if the connection ends between them', async () => {
  const requests: unknown[] = [];
  const part = (key: string, fragment: boolean) => {
    return { header, fragment, events: [{ kv: { key: btoa(key), mod_revision: '5' } }] };
  };
  const serve: Serve = (_path, { create_request }) => {
    const lines = [{ header, created: true }, part('a', true), part('b', true), part('c', false)];
    if (requests.push(create_request) === 1) lines.pop();
    return new Response(lines.map((result) => `${JSON.stringify({ result })}\n`).join(''));
  };
  const watcher = await new Servers({ a: serve }).open().watch().startRevision(5).create();
  const { value } = await watcher.batches().next();
  watcher.cancel();
  expect(value?.events.map(({ key }) => key)).toEqual(['a', 'b', 'c']);
  expect(requests).toMatchObject(Array(2).fill({ fragment: true, start_revision: '5' }));
});
