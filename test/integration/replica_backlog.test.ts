import { expect, it, onTestFinished } from 'vitest';
import type { SocketEnd } from '../../src/testing/platform/web_socket.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

/** Opens a watch of the key `quiet` at a replica. */
async function watching(variables: Readonly<Record<string, string>>, network = reliable) {
  const site = new NamedClusterSite({ EDGETCD_REPLICAS: 'oc', ...variables }, network);
  onTestFinished(() => site.close());
  const { fetch } = site.openGateway();
  const post = async (method: string, request: object, headers = {}) => {
    const init = { method: 'POST', headers, body: JSON.stringify(request) };
    const response = await site.clock.hurry(fetch(`/v3/kv/${method}`, init), 60_000);
    expect(response.status).toBe(200);
    await site.clock.advance(3_000);
    return ((await response.json()) as { header: { revision: string } }).header.revision;
  };
  // Several members first elect a leader.
  await site.clock.hurry(fetch('/health'), 60_000);
  await site.clock.advance(10_000);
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
  const expectEvent = (revision: string) => {
    const event = { events: [{ kv: { mod_revision: revision } }] };
    expect(responses).toMatchObject([{ created: true }, event]);
  };
  return { site, post, expectEvent };
}

it.each([
  ['large entries', { ETCD_QUOTA_BACKEND_BYTES: '8000000' }, 20, 400_000],
  ['a short log', { ETCD_SNAPSHOT_COUNT: '50', ETCD_SNAPSHOT_CATCHUP_ENTRIES: '10' }, 150, 1],
])('a quiet watch at a replica outlasts a compaction and %s', async (_, variables, n, bytes) => {
  const { post, expectEvent } = await watching(variables);
  await post('put', { key_utf8: 'other' });
  await post('compaction', { revision: await post('put', { key_utf8: 'other' }) });
  const compare = [{ key_utf8: 'other', target: 'VERSION', version: 0 }];
  const success = [{ request_put: { key_utf8: 'other', value_utf8: 'x'.repeat(bytes) } }];
  for (let i = 0; i < n; i++) await post('txn', { compare, success });
  expectEvent(await post('put', { key_utf8: 'quiet' }));
});

it('a replica gets an event whose pushes failed, although the sleeping leader is lost', async () => {
  let isCut = false;
  const { site, post, expectEvent } = await watching(
    { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3' },
    ({ method }, deliver) =>
      isCut && method === 'push' ? Promise.reject(new Error('lost')) : deliver(),
  );
  const leader = await site.leader();
  isCut = true;
  const revision = await post('put', { key_utf8: 'quiet' });
  // By now the cluster sleeps between the pushes.
  await site.clock.advance(100_000);
  leader.stop();
  isCut = false;
  await site.clock.advance(60_000);
  expectEvent(revision);
});
