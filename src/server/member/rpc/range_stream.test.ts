import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { put } from '../../../../test/support/state/single.ts';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import {
  CompactionRequestSchema,
  DeleteRangeRequestSchema,
  RangeRequestSchema,
  type RangeResponse,
  type RangeStreamResponse,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { rangeStreamLimits } from '../../../shared/config/memory.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { range } from './kv_service.ts';
import { rangeStream } from './range_stream.ts';

type Fields = Omit<MessageInitShape<typeof RangeRequestSchema>, '$typeName'>;

const SMALL_KEYS = 60;
const LARGE_KEYS = 3;

let member: FakeMember;
const write = (key: string, value: string) => member.apply({ case: 'put', value: put(key, value) });
beforeEach(() => {
  member = new FakeMember();
  for (let i = 0; i < SMALL_KEYS; i++) write(`a/${i}`, `${i}`);
  for (let i = 0; i < LARGE_KEYS; i++) write(`b/${i}`, 'x'.repeat(rangeStreamLimits.chunkBytes));
});

const requestOf = (fields: Fields) =>
  create(RangeRequestSchema, { key: utf8('a'), rangeEnd: utf8('c'), ...fields });

/** A client that reads only when the test says so. */
function open(fields: Fields = {}) {
  const chunks: RangeResponse[] = [];
  const waiting: (() => void)[] = [];
  const client = {
    chunks,
    ended: null as string | null,
    isCrowded: false,
    async readAll() {
      await member.pass(1);
      for (let next = waiting.shift(); next; next = waiting.shift()) {
        next();
        await member.pass(1);
      }
      return { ...chunks.at(-1), kvs: chunks.flatMap(({ kvs }) => kvs) };
    },
  };
  const sink = {
    send: ({ rangeResponse }: RangeStreamResponse) => chunks.push(must(rangeResponse, 'a chunk')),
    end: (error?: EtcdError) => {
      client.ended = error?.message ?? 'well';
    },
    drained: (callback: () => void) => waiting.push(callback),
    isCrowded: (callback: () => void) => {
      const { isCrowded } = client;
      client.isCrowded = false;
      return isCrowded && waiting.push(callback) > 0;
    },
  };
  const session = rangeStream(member).open(sink as never, ANONYMOUS);
  session.receive(requestOf(fields) as never);
  return Object.assign(client, { close: () => session.closed() });
}

describe('RangeStream', () => {
  it.each<[string, Fields]>([
    ['all keys', {}],
    ['a limit within a chunk', { limit: 20n }],
    ['a limit at the end of a chunk', { limit: BigInt(rangeStreamLimits.firstKeys) }],
    ['a limit at a large value', { limit: BigInt(SMALL_KEYS + 1) }],
    ['a limit at the last key', { limit: BigInt(SMALL_KEYS + LARGE_KEYS) }],
    ['a limit without a count', { limit: 20n, withoutCount: true }],
    ['a past revision', { revision: 40n, limit: 30n }],
    ['an open end', { rangeEnd: Uint8Array.of(0), sortOrder: SortOrder.ASCEND }],
    ['keys only', { keysOnly: true, serializable: true }],
    ['the count only', { countOnly: true, limit: 5n }],
    ['one large key', { key: utf8('b/0'), rangeEnd: new Uint8Array(0) }],
    ['no key', { key: utf8('x'), rangeEnd: utf8('y') }],
  ])('equals Range for %s', async (_, fields) => {
    const client = open(fields);
    expect(await client.readAll()).toEqual(range(member, requestOf(fields), ANONYMOUS));
    expect(client.ended).toBe('well');
    const early = client.chunks.slice(0, -1);
    expect(early.filter(({ header, more, count }) => header || more || count)).toEqual([]);
  });

  it('has at most one large value in a chunk', async () => {
    const client = open({ key: utf8('b') });
    await client.readAll();
    expect(client.chunks.map(({ kvs }) => kvs.length)).toEqual([1, 1, 1, 0]);
  });

  it('waits for earlier writes, and ignores later ones', async () => {
    member.fakeNode.beforeConfirmed = () => write('a/earlier', '1');
    const client = open();
    await member.pass(1);
    expect(client.chunks).toHaveLength(1);
    const expected = await range(member, requestOf({}), ANONYMOUS);
    expect(expected.count).toBe(BigInt(SMALL_KEYS + LARGE_KEYS + 1));
    write('a/9', 'later');
    write('b/later', '1');
    const value = create(DeleteRangeRequestSchema, { key: utf8('b/1') });
    member.apply({ case: 'deleteRange', value });
    client.isCrowded = true;
    expect(await client.readAll()).toEqual(expected);
  });

  it('ends at a compaction beyond its revision', async () => {
    const client = open();
    await member.pass(1);
    const revision = BigInt(write('a/0', 'later').revision);
    member.apply({ case: 'compaction', value: create(CompactionRequestSchema, { revision }) });
    await client.readAll();
    expect([client.chunks.length, client.ended]).toEqual([1, EtcdError.of('compacted').message]);
  });

  it('reads no more for a client that has left', async () => {
    const client = open();
    await member.pass(1);
    client.close();
    await client.readAll();
    expect([client.chunks.length, client.ended]).toEqual([1, null]);
  });

  it('sends nothing to a caller that it rejects', async () => {
    vi.spyOn(member, 'caller').mockImplementation(() => {
      throw EtcdError.of('invalidAuthToken');
    });
    const client = open();
    await client.readAll();
    expect([client.chunks, client.ended]).toEqual([[], 'etcdserver: invalid auth token']);
  });

  it.each<[Fields, string]>([
    [{ sortOrder: SortOrder.DESCEND }, 'custom sort orders'],
    [{ sortTarget: SortTarget.MOD }, 'custom sort orders'],
    [{ minModRevision: 5n }, 'revision filters'],
    [{ maxCreateRevision: 5n }, 'revision filters'],
    [{ key: new Uint8Array(0) }, 'key is not provided'],
  ])('refuses request %#', (fields, message) => {
    expect(() => open(fields)).toThrow(message);
  });
});
