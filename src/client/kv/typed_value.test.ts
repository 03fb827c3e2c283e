import { describe, expect, expectTypeOf, it } from 'vitest';
import {
  failure,
  header,
  type Serve,
  Servers,
  well,
} from '../../../test/support/client/fake_servers.ts';
import { EtcdValueError, type Operation, type Validator } from '../index.ts';

interface Input {
  readonly on: boolean;
}
interface Flag extends Input {
  readonly percent: number;
}

function validate(value: unknown) {
  const { on } = Object(value) as Partial<Input>;
  if (typeof on === 'boolean') return { value: { on, percent: 100 } };
  return { issues: [{ message: 'expected a boolean', path: ['all', { key: 'on' }] }] };
}

const sync: Validator<Input, Flag> = { '~standard': { validate } };
const later: Validator<Input, Flag> = { '~standard': { validate: async (v) => validate(v) } };

const LEASE = '9007199254740993';
const kvOf = (key: string, value: string) => ({ key: btoa(key), value: btoa(value), lease: LEASE });

/** A member that has these keys, reports them as events too, and records its requests. */
function open(values: Record<string, string> = {}) {
  const kvs = Object.entries(values).map(([key, value], i) => ({
    ...kvOf(`app/${key}`, value),
    mod_revision: String(6 + i),
  }));
  const events = kvs.map((kv) => ({ kv, type: kv.value === '' ? 'DELETE' : 'PUT' }));
  const lines = [{ created: true }, { events }].map((each) => ({ result: { header, ...each } }));
  const sent: [string, Record<string, string>][] = [];
  const serve: Serve = (path, body, init) => {
    sent.push([path, body]);
    if (path === '/v3/kv/range') return { header, kvs };
    if (path !== '/v3/watch') return well(path, body, init);
    return new Response(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  };
  return { sent, etcd: new Servers({ a: serve }).open().namespace('app/') };
}

const REJECTED = {
  name: 'EtcdValueError',
  key: 'b',
  message: 'the value of the key "b" is invalid: all.on: expected a boolean',
};

describe.each([
  ['a synchronous', sync],
  ['an asynchronous', later],
])('%s validator', (_, validator) => {
  const flag = { on: true, percent: 100 };

  it('gives reads its output', async () => {
    const { etcd } = open({ a: '{"on":true}' });
    const one = await etcd.get('a').json(validator);
    expectTypeOf(one).toEqualTypeOf<Flag | null>();
    expect([one, await etcd.getAll().json(validator)]).toEqual([flag, { a: flag }]);
    expect(await open().etcd.get('a').json(validator)).toBe(null);
  });

  it('names the key that it rejects', async () => {
    const { etcd } = open({ a: '{"on":true}', b: '{}' });
    expect(await failure(etcd.getAll().json(validator))).toMatchObject(REJECTED);
    expect(await failure(open({ b: 'null' }).etcd.get('b').json(validator))).toMatchObject(
      REJECTED,
    );
  });

  it('checks the events of a watch, except for deletions', async () => {
    const { etcd } = open({ a: '{"on":true}', gone: '', b: '{}' });
    const seen: (Flag | null)[] = [];
    const watch = async () => {
      for await (const { value } of etcd.watch().json(validator)) seen.push(value);
    };
    expect(await failure(watch())).toMatchObject(REJECTED);
    expect(seen).toEqual([flag, null]);
  });

  it('lets a put store its input, with a time to live', async () => {
    const { etcd, sent } = open();
    await etcd.put('a').json({ on: true }, validator).ttl(60);
    const put = { ...kvOf('app/a', '{"on":true}'), ttl_ms: '60000', lease: '-1' };
    expect(sent.map(([, body]) => body)).toMatchObject([put]);
  });

  it('stops a put before its lease is granted', async () => {
    const { etcd, sent } = open();
    // @ts-expect-error the type of the value follows from the validator
    const put = etcd.put('b').json({ on: 1 }, validator);
    expect(await failure(put.ttl(60))).toMatchObject(REJECTED);
    expect(sent).toEqual([]);
  });
});

it('checks the JSON of a put, because that is what a read gets', async () => {
  const value = { on: true, toJSON: () => ({}) };
  expect(await failure(open().etcd.put('b').json(value, sync))).toMatchObject(REJECTED);
});

it('names the key of a value that is not JSON, in a SyntaxError', async () => {
  const error = await failure(open({ a: '1', b: 'hello' }).etcd.getAll().json());
  expect(error).toBeInstanceOf(SyntaxError);
  expect(error).toBeInstanceOf(EtcdValueError);
  expect(String(error)).toContain('the key "b" is invalid: not JSON');
});

it.each([undefined, 1n])('names the key of a put of %s', (value) => {
  expect(() => open().etcd.put('b').json(value)).toThrow('the key "b" has no JSON');
});

it('refuses what a transaction cannot wait for', () => {
  const { etcd } = open();
  const inTxn = (put: Operation) => () => etcd.txn().then(put);
  const wrong = {} as Input;
  expect(inTxn(etcd.put('b').json({ on: true }, sync))).not.toThrow();
  expect(inTxn(etcd.put('b').json(wrong, sync))).toThrow(REJECTED.message);
  expect(inTxn(etcd.put('b').json(wrong, later))).toThrow('no asynchronous validator');
  expect(inTxn(etcd.put('b').ttl(5).lease(7n))).toThrow('either ttl or lease');
});

it('refuses a time to live for the put of a lease', async () => {
  await expect(open().etcd.lease(9).put('a').ttl(5)).rejects.toThrow('either ttl or lease');
});
