import { expect, it, onTestFinished } from 'vitest';
import type { SocketEnd } from '../../src/testing/platform/web_socket.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

it('a quiet watch at a replica outlasts large entries that change nothing', async () => {
  const variables = { EDGETCD_REPLICAS: 'oc', ETCD_QUOTA_BACKEND_BYTES: '8000000' };
  const site = new NamedClusterSite(variables, reliable);
  onTestFinished(() => site.close());
  const { fetch } = site.openGateway();
  const post = async (method: string, request: object, headers = {}) => {
    const init = { method: 'POST', headers, body: JSON.stringify(request) };
    const response = await site.clock.hurry(fetch(`/v3/kv/${method}`, init), 60_000);
    expect(response.status).toBe(200);
    await site.clock.advance(3_000);
    return ((await response.json()) as { header: { revision: string } }).header.revision;
  };
  await post('put', { key_utf8: 'other' });
  await post('range', { key_utf8: 'other' }, { 'x-edgetcd-max-staleness': '1' });

  // A plain socket, because the client asks for progress, which moves the replica forward too.
  const upgraded = await fetch('/v3/watch', { headers: { upgrade: 'websocket' } });
  const socket = (upgraded as { webSocket?: unknown }).webSocket as SocketEnd;
  const responses: { header: object }[] = [];
  socket.addEventListener('message', (event) => {
    responses.push(JSON.parse((event as MessageEvent).data).result);
  });
  socket.accept();
  socket.send('{"create_request":{"key_utf8":"quiet"}}');
  await site.clock.advance(3_000);
  expect(responses[0]?.header).not.toHaveProperty('member_id');

  await post('put', { key_utf8: 'other' });
  await post('compaction', { revision: await post('put', { key_utf8: 'other' }) });
  const compare = [{ key_utf8: 'other', target: 'VERSION', version: 0 }];
  const success = [{ request_put: { key_utf8: 'other', value_utf8: 'x'.repeat(400_000) } }];
  for (let i = 0; i < 20; i++) await post('txn', { compare, success });
  const revision = await post('put', { key_utf8: 'quiet' });
  const event = { events: [{ kv: { mod_revision: revision } }] };
  expect(responses).toMatchObject([{ created: true }, event]);
});
