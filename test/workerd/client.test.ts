import { env, waitUntil } from 'cloudflare:workers';
import { beforeAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { createGateway } from '../../src/index.ts';
import { clientSuite } from '../support/client/suite.ts';
import { until } from './client.ts';

/** The deployment, as another Worker uses it. */
const binding = env.DEPLOYMENT;

beforeAll(async () => {
  const etcd = new Etcd({ binding });
  const failure = () => etcd.put('ready').then(() => null, String);
  await until(failure, (text) => text === null);
  etcd.close();
});

clientSuite('a binding', () => new Etcd({ binding }));
clientSuite('a session', () => new Etcd({ binding, transport: 'session' }));

// Without a session: here the test runner can reorder its messages.
const gateway = createGateway();
for (const target of [{ role: 'root' }, { cluster: 'embedded', role: 'root' }]) {
  const open = () => new Etcd({ binding: gateway.binding(env, target), transport: 'fetch' });
  clientSuite(`gateway.binding with ${Object.keys(target)}`, open);
}

it('runs a put that only waitUntil awaits', async () => {
  const etcd = new Etcd({ binding });
  waitUntil(etcd.put('in the background').value('built'));
  const read = (): Promise<string | null> => etcd.get('in the background').string();
  expect(await until(read, (value) => value !== null)).toBe('built');
  waitUntil(etcd.put('in the background', 'sent'));
  expect(await until(read, (value) => value !== 'built')).toBe('sent');
  etcd.close();
});
