import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from 'cloudflare:test';
import { env, exports } from 'cloudflare:workers';
import { expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { until } from './client.ts';
import { storedEpoch } from './stored_epoch.ts';

it('a socket holds its lease across evictions, and its pings start no member', async () => {
  const deployment = new Etcd({ binding: exports.default });
  await deployment.clusters.create('held', { members: 1 });
  const room = deployment.cluster('held');
  const member = () => env.MEMBER.getByName('edgetcd/clusters/held/m1');
  const read = () =>
    runInDurableObject(member(), async (_, { storage }) => ({
      epoch: storedEpoch(storage),
      alarmMs: must(await storage.getAlarm(), 'the member has an alarm'),
    }));

  const upgrade = { headers: { upgrade: 'websocket' } };
  const response = await exports.default.fetch('http://etcd/clusters/held/v3/lease/hold', upgrade);
  const socket = must(response.webSocket, 'the member accepts the socket');
  socket.accept();
  const exchange = (text: string) =>
    new Promise<string>((resolve) => {
      socket.addEventListener('message', ({ data }) => resolve(String(data)), { once: true });
      socket.send(text);
    });
  const { result } = JSON.parse(await exchange('{"TTL":"120"}'));
  await room.put('present').lease(result.ID);

  await evictDurableObject(member());
  const before = await read();
  expect(await exchange('ping')).toBe('pong');
  await runDurableObjectAlarm(member());
  const after = await read();
  expect(after.epoch).toBe(before.epoch);
  expect(after.alarmMs).toBeGreaterThan(before.alarmMs);
  expect(await room.get('present')).toBe('');

  await evictDurableObject(member());
  socket.close();
  const present = () => room.get('present').serializable().string();
  await until(present, (value) => value === null);
});
