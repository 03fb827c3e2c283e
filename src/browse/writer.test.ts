import { describe, expect, it } from 'vitest';
import { Code, type Etcd, EtcdError, type messages } from '../client/index.ts';
import { importLimits } from '../shared/config/import.ts';
import { textOf, utf8 } from '../shared/lib/bytes.ts';
import { seededPrng } from '../shared/lib/prng.ts';
import type { Change } from '../shared/records/record.ts';
import { attributeKeyIn } from '../shared/records/second_key.ts';
import { Writer, type WriterOptions } from './writer.ts';

function changesOf(count: number, first = 0, bytes = 1): Change[] {
  const after = new Uint8Array(bytes);
  return Array.from({ length: count }, (_, i) => ({
    key: utf8(`${first + i}`),
    before: null,
    after,
  }));
}

/** A cluster whose requests and responses overtake each other. A transaction has one change. */
function start(seed: number, options: WriterOptions = {}, refuses = (_key: string) => false) {
  const prng = seededPrng(seed);
  const travel = async () => {
    for (let turns = 100 * prng.next(); turns > 0; turns--) await null;
  };
  const seen = { keys: [] as string[], open: 0, openMax: 0 };
  const call = async (_path: string, { compare }: messages.TxnRequest) => {
    seen.openMax = Math.max(seen.openMax, ++seen.open);
    try {
      await travel();
      const key = textOf(compare[0]?.key ?? utf8(''));
      if (refuses(key)) return { succeeded: false };
      const revision = 1 + seen.keys.push(key);
      await travel();
      return { succeeded: true, header: { revision } };
    } finally {
      seen.open--;
    }
  };
  const writer = new Writer({ call } as unknown as Etcd, 200, { operationsMax: 1, ...options });
  return { writer, seen };
}

const inOrder = (keys: readonly string[]) => keys.every((key, at) => key === `${at}`);

describe.each([1, 2, 3, 4, 5])('a writer, with seed %i,', (seed) => {
  it('keeps several transactions in flight, but not those of two parts', async () => {
    const { writer, seen } = start(seed);
    await writer.write([changesOf(100), changesOf(100, 100)]);
    expect([writer.written, inOrder(seen.keys)]).toEqual([200, false]);
    expect(seen.openMax).toBeGreaterThan(4);
    expect(seen.openMax).toBeLessThanOrEqual(importLimits.writesInFlightMax);
    expect(Math.max(...seen.keys.slice(0, 100).map(Number))).toBe(99);
  });

  it('keeps the order if it must', async () => {
    const { writer, seen } = start(seed, { isOrdered: true });
    await writer.write([changesOf(200)]);
    expect([seen.keys.length, inOrder(seen.keys)]).toEqual([200, true]);
  });

  it('bounds the bytes in flight', async () => {
    const { writer, seen } = start(seed);
    await writer.write([changesOf(30, 0, importLimits.bytesInFlightMax / 3)]);
    expect(seen.openMax).toBe(2);
  });

  it('lets no second key overtake its value', async () => {
    const { writer, seen } = start(seed);
    const pairs = changesOf(100).map((value) => [
      value,
      { ...value, key: attributeKeyIn(value.key, 0) },
    ]);
    await writer.write([pairs.flat()]);
    for (const pair of pairs) {
      const [value = 0, second = 0] = pair.map(({ key }) => seen.keys.indexOf(textOf(key)));
      expect(second).toBeGreaterThan(value);
    }
  });

  it('reports a revision only after all of its transactions up to it', async () => {
    const [written, reached] = [new Set<number>(), [] as number[]];
    const { writer } = start(seed, {
      onWritten: (_, revision) => written.add(revision),
      onReached: async (revision) => {
        expect([...written].filter((each) => each <= revision)).toHaveLength(revision - 1);
        reached.push(revision);
        return 0;
      },
    });
    await writer.write(() => changesOf(200).map((change) => [change]));
    expect(reached.at(-1)).toBe(201);
  });

  it('counts exactly after a conflict, and names the first request that has failed', async () => {
    const { writer, seen } = start(seed, {}, (key) => key === '50' || key === '51');
    const error = await writer.write([changesOf(200)]).catch((caught: Error) => caught);
    expect(error?.message).toContain(`; ${seen.keys.length} of 200 are written`);
    expect([seen.open, writer.next?.key]).toEqual([0, utf8('50')]);
    expect(seen.keys.length).toBeLessThan(100);
  });

  it('hides no unknown outcome behind another error', async () => {
    const { writer } = start(seed, {}, (key) => {
      if (Number(key) > 50) throw new EtcdError(Code.unavailable, 'lost', 'unknown');
      return key === '50';
    });
    await expect(writer.write([changesOf(200)])).rejects.toThrow('lost');
    expect([writer.lost > 0, writer.next?.key]).toEqual([true, utf8('51')]);
  });

  it('lets the requests in flight end when it is interrupted, and begins no more', async () => {
    const { writer, seen } = start(seed);
    let begun = 0;
    const interrupt = () => {
      begun = writer.begun;
      if (writer.written >= 50) throw new Error('interrupted');
    };
    await expect(writer.write([changesOf(200)], interrupt)).rejects.toThrow('interrupted');
    expect([seen.open, seen.keys.length, writer.written]).toEqual([0, begun, begun]);
    expect(writer.next?.key).toEqual(utf8(`${begun}`));
  });
});
