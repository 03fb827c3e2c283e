import { describe, expect, it } from 'vitest';
import type { Etcd, messages } from '../client/index.ts';
import { textOf, utf8 } from '../shared/lib/bytes.ts';
import type { Change } from '../shared/records/record.ts';
import { changesTo, sideBySide } from './changes.ts';
import { sourceOf } from './records.ts';
import { KeysChangedError, Writer, write } from './writer.ts';

function kv(key: string, value: string, modRevision = 1, lease = 0n): messages.KeyValue {
  const fields = { createRevision: 1, version: 1, lease, modRevision };
  return { key: utf8(key), value: utf8(value), ...fields };
}

async function* stream(all: readonly messages.KeyValue[]): AsyncGenerator<messages.KeyValue, void> {
  yield* all;
}

describe('sideBySide', () => {
  it('pairs the versions of each key', async () => {
    const before = stream([kv('a', '1'), kv('b', '2'), kv('d', '3')]);
    const after = stream([kv('b', '5'), kv('c', '6'), kv('d', '3')]);
    const found: string[] = [];
    for await (const pair of sideBySide(before, after)) {
      const [old, now] = [pair.before, pair.after].map((one) => (one ? textOf(one.value) : '-'));
      found.push(`${textOf((pair.before ?? pair.after)?.key ?? utf8(''))} ${old} ${now}`);
    }
    expect(found).toEqual(['a 1 -', 'b 2 5', 'c - 6', 'd 3 3']);
  });
});

/** A store that knows the transactions of `write`. */
class Store {
  readonly keys = new Map<string, { value: string; modRevision: number; lease: bigint }>();
  readonly leases = new Set<bigint>();
  revision = 1;

  readonly etcd = {
    call: async (path: string, request: messages.TxnRequest & { readonly ID: bigint }) =>
      path === '/v3/kv/txn'
        ? this.#txn(request)
        : { ID: request.ID, TTL: this.leases.has(request.ID) ? 9 : -1 },
  };

  #txn({ compare, success }: messages.TxnRequest): unknown {
    const isSame = compare.every(
      ({ key, modRevision }) =>
        (this.keys.get(textOf(key))?.modRevision ?? 0) === (modRevision ?? 0),
    );
    if (!isSame) return { succeeded: false };
    this.revision++;
    for (const { requestPut, requestDeleteRange } of success) {
      if (requestDeleteRange) this.keys.delete(textOf(requestDeleteRange.key));
      if (!requestPut) continue;
      const [name, value] = [textOf(requestPut.key), textOf(requestPut.value)];
      const lease = requestPut.ignoreLease ? this.keys.get(name)?.lease : requestPut.lease;
      this.keys.set(name, { value, modRevision: this.revision, lease: lease ?? 0n });
    }
    return { succeeded: true, header: { revision: this.revision } };
  }

  put(key: string, value: string, lease = 0n): void {
    this.keys.set(key, { value, modRevision: ++this.revision, lease });
  }

  /** The change of a key as it is now. */
  change(key: string, after: string | null): Change {
    const known = this.keys.get(key);
    const before = known ? kv(key, known.value, known.modRevision, known.lease) : null;
    return { key: utf8(key), before, after: after === null ? null : utf8(after) };
  }

  get text(): string {
    return [...this.keys]
      .map(([key, { value }]) => `${key}=${value}`)
      .sort()
      .join(' ');
  }
}

it('gives a key that is there twice its last value', async () => {
  const call = async (_path: string, { success }: messages.TxnRequest) => ({
    responses: success.map(() => ({ responseRange: { kvs: [] } })),
  });
  const etcd = { call } as unknown as Etcd;
  const wanted = ['1', '2'].map((value) => ({ key: utf8('a'), after: utf8(value) }));
  const changes = await changesTo(sourceOf(etcd), wanted, { isWhole: false });
  expect(changes.map(({ after }) => after && textOf(after))).toEqual(['2']);
});

describe('write', () => {
  it('returns changes that take back what it wrote', async () => {
    const store = new Store();
    store.put('a', '1');
    store.put('b', '2');
    const changes = [store.change('a', '3'), store.change('b', null), store.change('c', '4')];
    const undo: Change[] = [];
    await write(store.etcd as unknown as Etcd, changes, undo);
    expect(store.text).toBe('a=3 c=4');
    await write(store.etcd as unknown as Etcd, undo);
    expect(store.text).toBe('a=1 b=2');
  });

  it('gives a deleted key its lease again, unless the lease has ended', async () => {
    const store = new Store();
    store.leases.add(1n);
    store.put('living', 'a', 1n);
    store.put('ended', 'b', 2n);
    const undo: Change[] = [];
    const changes = [store.change('living', null), store.change('ended', null)];
    await write(store.etcd as unknown as Etcd, changes, undo);
    expect(store.text).toBe('');
    await write(store.etcd as unknown as Etcd, undo);
    expect(store.text).toBe('living=a');
    expect(store.keys.get('living')?.lease).toBe(1n);
  });

  it('does not count a key as written if its lease has ended', async () => {
    const store = new Store();
    store.leases.add(1n);
    const changes = Array.from({ length: 300 }, (_, i) => ({
      ...store.change(`k${i}`, 'new'),
      lease: i < 130 ? 2n : 1n,
    }));
    const counts: string[] = [];
    const writer = new Writer(store.etcd as unknown as Etcd, changes.length);
    await writer.write([changes], () => counts.push(`${writer.written} of ${writer.done}`));
    expect(counts).toEqual(['0 of 128', '126 of 256', '170 of 300']);
    expect(store.keys.size).toBe(170);
  });

  it('leaves out a key whose deadline has passed', async () => {
    const store = new Store();
    const changes = [1, Date.now() + 60_000].map((deadlineMs, at) => {
      return { ...store.change(`${at}`, 'v'), expiry: { deadlineMs } };
    });
    await write(store.etcd as unknown as Etcd, changes);
    expect(store.text).toBe('1=v');
  });

  it('takes back the lease that a change gave to a key', async () => {
    const store = new Store();
    store.leases.add(1n);
    store.put('a', '1');
    const undo: Change[] = [];
    await write(store.etcd as unknown as Etcd, [{ ...store.change('a', '2'), lease: 1n }], undo);
    expect(store.keys.get('a')?.lease).toBe(1n);
    await write(store.etcd as unknown as Etcd, undo);
    expect(store.keys.get('a')).toMatchObject({ value: '1', lease: 0n });
  });

  it('takes back the part before a key that changed meanwhile, and overwrites nobody', async () => {
    const store = new Store();
    const changes = Array.from({ length: 200 }, (_, i) => store.change(`k${i}`, 'new'));
    store.put('k150', 'theirs');
    const undo: Change[] = [];
    const written = write(store.etcd as unknown as Etcd, changes, undo);
    await expect(written).rejects.toBeInstanceOf(KeysChangedError);
    expect(undo).toHaveLength(128);
    store.put('k0', 'theirs');
    await expect(write(store.etcd as unknown as Etcd, undo)).rejects.toThrow('changed meanwhile');
    expect(store.keys.get('k0')?.value).toBe('theirs');
    expect(store.keys.get('k150')?.value).toBe('theirs');
  });
});
