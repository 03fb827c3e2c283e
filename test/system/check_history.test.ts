import { create, type DescMethod, type MessageInitShape } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { Event_EventType, type EventSchema } from '../../src/shared/api/gen/kv_pb.ts';
import {
  KV,
  Lease,
  WatchCreateRequestSchema,
  WatchResponseSchema,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { checkHistory } from './check_history.ts';
import { CallError } from './doors/door.ts';
import { History, type WatchRecord } from './history.ts';
import { ALL, DATA, prefixRange } from './keys.ts';
import { attempt } from './patience.ts';
import { Replay } from './replay.ts';

const key = utf8(`${DATA}1`);
const value = utf8('a value of one write');
const UNKNOWN = new CallError(Code.unavailable, 'etcdserver: request timed out');
const NOT_DONE = new CallError(Code.resourceExhausted, 'etcdserver: too many requests');

/** A history whose responses and events the test dictates. */
class Script {
  readonly history = new History(1);
  readonly replay = new Replay();
  readonly #watch = this.watch();

  watch(prevKv = false): WatchRecord {
    const init = { ...prefixRange(ALL), startRevision: 2n, prevKv };
    const record = {
      name: 'a watch',
      request: create(WatchCreateRequestSchema, init),
      responses: [],
    };
    this.history.watches.push(record);
    return record;
  }

  call<M extends DescMethod>(
    method: M,
    request: MessageInitShape<M['input']>,
    result: MessageInitShape<M['output']> | CallError,
  ) {
    const call = async () =>
      result instanceof CallError ? Promise.reject(result) : create(method.output, result);
    return attempt(
      this.history.call({ name: 'a client', door: { call, close() {} } }, method, request),
    );
  }

  event(event: MessageInitShape<typeof EventSchema>, watch = this.#watch): void {
    this.history.received(watch, create(WatchResponseSchema, { events: [event] }), true);
  }

  check = (): void => checkHistory(this.history, this.replay);
}

const at = (revision: bigint) => ({ header: { revision } });
const version = (modRevision: bigint, more = {}) => ({
  kv: { key, value, createRevision: 2n, modRevision, version: modRevision - 1n, ...more },
});
const deletion = (modRevision: bigint) => ({
  type: Event_EventType.DELETE,
  kv: { key, modRevision },
});

/** A history with one put of the key, at revision 2. */
async function afterPut(result: { header: { revision: bigint } } | CallError = at(2n)) {
  const script = new Script();
  await script.call(KV.method.put, { key, value }, result);
  script.event(version(2n));
  return script;
}

describe('the check of a history', () => {
  it('accepts writes of unknown outcome, whether they took effect or not', async () => {
    const script = await afterPut(UNKNOWN);
    await script.call(KV.method.put, { key, value: utf8('a lost value') }, UNKNOWN);
    await script.call(KV.method.deleteRange, { key }, UNKNOWN);
    script.event(deletion(3n));
    script.check();
    expect(script.replay.revision).toBe(3);
  });

  it.each([at(2n), at(3n), UNKNOWN])('finds a put that is applied twice', async (result) => {
    const script = await afterPut(result);
    script.event(version(3n));
    expect(script.check).toThrow(/^S2: .* is applied at/);
  });

  it('finds a put that is applied and reported as not done', async () => {
    expect((await afterPut(NOT_DONE)).check).toThrow(/^Y1/);
  });

  it('finds a deletion that is applied and reported as not done', async () => {
    const script = await afterPut();
    await script.call(KV.method.deleteRange, { key }, NOT_DONE);
    script.event(deletion(3n));
    expect(script.check).toThrow(/^Y1/);
  });

  it('finds an acknowledged put that is lost', async () => {
    const script = await afterPut();
    await script.call(KV.method.put, { key, value: utf8('a lost value') }, at(2n));
    expect(script.check).toThrow(/^S5|^S2/);
  });

  it('finds an internal error', async () => {
    expect((await afterPut(new CallError(Code.internal, 'internal'))).check).toThrow(/^Y2/);
  });

  it('finds a stale read, unless it is serializable', async () => {
    const [strict, relaxed] = [await afterPut(), await afterPut()];
    await strict.call(KV.method.range, { key }, at(1n));
    await relaxed.call(KV.method.range, { key, serializable: true }, at(1n));
    expect(strict.check).toThrow(/^R1/);
    expect(relaxed.check).not.toThrow();
  });

  it('finds a read of another value', async () => {
    const script = await afterPut();
    const { kv } = version(2n, { value: utf8('another value') });
    await script.call(KV.method.range, { key }, { ...at(2n), count: 1n, kvs: [kv] });
    expect(script.check).toThrow(/^R7/);
  });

  it('finds a lease that ends early', async () => {
    const script = new Script();
    await script.call(Lease.method.leaseGrant, { ID: 7n, TTL: 600n }, { ID: 7n, TTL: 600n });
    await script.call(KV.method.put, { key, value, lease: 7n }, at(2n));
    script.event(version(2n, { lease: 7n }));
    script.event(deletion(3n));
    expect(script.check).toThrow(/^A1/);
  });

  it.each([
    ['misses a revision', /^W3/, [deletion(3n)]],
    ['gets no previous value', /^W9/, [version(2n), deletion(3n)]],
  ])('finds a watch that %s', async (_, violation, events) => {
    const script = await afterPut();
    await script.call(KV.method.deleteRange, { key }, { ...at(3n), deleted: 1n });
    script.event(deletion(3n));
    const watch = script.watch(true);
    for (const event of events) script.event(event, watch);
    expect(script.check).toThrow(violation);
  });

  it('continues from a backup, without the later writes', async () => {
    const script = await afterPut();
    await script.call(KV.method.deleteRange, { key }, { ...at(3n), deleted: 1n });
    script.event(deletion(3n));
    script.check();
    const { model } = script.replay.restored(2, 1_000).restored(1_000, 2_000);
    expect(model.store.revision).toBe(2_000);
    expect(model.store.get(`${DATA}1`, 2_000)).toMatchObject({ modRevision: 2, version: 1 });
  });
});
