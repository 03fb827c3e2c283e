import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { textOf } from '../shared/lib/bytes.ts';
import { Etcd } from './index.ts';

/** A client that records its requests. Each gets etcd's response to a put. */
function noting(): { etcd: Etcd; bodies: () => string[] } {
  const bodies: string[] = [];
  const fetch = async (_: string, init?: RequestInit): Promise<Response> => {
    const text = String(init?.body);
    bodies.push(
      text.replace(/("(?:key|value|range_end)":)"(.*?)"/g, (_, name, b64) => name + atob(b64)),
    );
    return new Response('{"header":{"revision":"7"}}');
  };
  return { etcd: new Etcd({ endpoints: 'http://etcd.test', fetch }), bodies: () => bodies };
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

it('copies keys and values at the time of the call', async () => {
  const { etcd, bodies } = noting();
  const buffer = bytes('1');
  const calls: PromiseLike<unknown>[] = [];
  for (const digit of ['1', '2', '3']) {
    buffer.set(bytes(digit));
    // Not awaited yet: the client sends the request later.
    calls.push(etcd.put(buffer).value(buffer));
  }
  const tenant = etcd.namespace(buffer);
  const txn = etcd.if(buffer, 'Value', '==', buffer).then(etcd.put(buffer).value(buffer));
  const raw = etcd.call('/v3/kv/put', { key: buffer, value: buffer });
  buffer.set(bytes('x'));
  await Promise.all([...calls, tenant.put('/a').value('b'), txn.commit(), raw]);
  expect(bodies().sort()).toEqual([
    '{"compare":[{"target":"VALUE","key":3,"value":3}],"success":[{"request_put":{"key":3,"value":3}}]}',
    '{"key":1,"value":1}',
    '{"key":2,"value":2}',
    '{"key":3,"value":3}',
    '{"key":3,"value":3}',
    '{"key":3/a,"value":b}',
  ]);
});

it('does not change an earlier call when its builder is reused', async () => {
  const { etcd, bodies } = noting();
  const put = etcd.put('a');
  const txn = etcd.txn().then(put.value('0'));
  await Promise.all([put.value('1').exec(), put.value('2').exec(), txn.commit()]);
  expect(bodies()).toEqual([
    '{"key":a,"value":1}',
    '{"key":a,"value":2}',
    '{"success":[{"request_put":{"key":a,"value":0}}]}',
  ]);
});

it('runs each query of a reused builder independently', async () => {
  const { etcd, bodies } = noting();
  const one = etcd.get('a');
  await one.exists();
  await one.string();
  const many = etcd.getAll().prefix('a');
  await many.count();
  await many.keys();
  await many.strings();
  const range = '"key":a,"range_end":b';
  expect(bodies()).toEqual([
    '{"key":a,"count_only":true}',
    '{"key":a}',
    `{${range},"count_only":true}`,
    `{${range},"keys_only":true}`,
    `{${range}}`,
  ]);
});

it('accepts bytes of any realm and subclass, and rejects other types', async () => {
  const { etcd, bodies } = noting();
  const foreign = runInNewContext('Uint8Array.of(104, 105)') as Uint8Array;
  await etcd.put('a').value(foreign);
  await etcd.put('a').value(Buffer.from('hi there').subarray(0, 2));
  expect(bodies()).toEqual(['{"key":a,"value":hi}', '{"key":a,"value":hi}']);
  for (const wrong of [{}, undefined, null, new ArrayBuffer(1)]) {
    expect(() => etcd.put('a').value(wrong as never)).toThrow(/a Uint8Array/);
  }
});

it('returns bytes that do not retain the whole response', async () => {
  const value = btoa('v'.repeat(1_000));
  const kv = { key: btoa('k'), mod_revision: '3', value: btoa('small') };
  const answer = { header: { revision: '7' }, kvs: [kv, { ...kv, value }], count: '2' };
  const fetch = async (): Promise<Response> => Response.json(answer);
  const etcd = new Etcd({ endpoints: 'http://etcd.test', fetch });
  const [small] = await etcd.getAll().kvs();
  expect([small?.key, small?.valueBytes.buffer.byteLength]).toEqual(['k', 5]);
  expect(textOf(small?.valueBytes ?? bytes(''))).toBe('small');
});
