import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { anyMessage, MESSAGE_TYPES, messageOf } from '../../../test/support/transport/arbitrary.ts';
import { must } from '../../shared/lib/assert.ts';
import type { Message } from '../raft/message.ts';
import {
  decodeCbor,
  decodeMessages,
  encodeCbor,
  encodeMessages,
  FrameError,
} from './message_codec.ts';

const transmit = (messages: readonly Message[]) =>
  decodeMessages(decodeCbor(encodeCbor(encodeMessages(messages))));

/** A valid message of that type, as the list that CBOR encodes. */
function packed(type: Message['type'], seed = 1): unknown[] {
  const [message] = fc.sample(messageOf(type), { numRuns: 1, seed });
  const [list] = encodeMessages([must(message, 'a sample')]);
  return must(list, 'a packed message') as unknown[];
}

/** The number of trailing fields that members of earlier releases do not send. */
const ADDED_LATER: ReadonlyMap<Message['type'], number> = new Map([
  ['append', 2],
  ['appendReply', 2],
  ['read', 1],
  ['quorumReadReply', 1],
]);

describe.each(MESSAGE_TYPES)('a message of type %s', (type) => {
  it('round-trips', () => {
    fc.assert(
      fc.property(fc.array(messageOf(type), { maxLength: 3 }), (messages) => {
        expect(transmit(messages)).toEqual(messages);
      }),
      { numRuns: 50 },
    );
  });

  it('is accepted with additional fields of a later release', () => {
    const list = packed(type);
    expect(decodeMessages([[...list, 'news', { of: 'tomorrow' }]])).toEqual(decodeMessages([list]));
  });

  it('is rejected if a field is missing or has another type', () => {
    const list = packed(type);
    const required = list.slice(0, list.length - (ADDED_LATER.get(type) ?? 0));
    expect(decodeMessages([required])).toMatchObject([{ type }]);
    expect(() => decodeMessages([required.slice(0, -1)])).toThrow(FrameError);
    list.forEach((_, at) => {
      const wrong = list.map((field, i) => (i === at ? Symbol('something else') : field));
      expect(() => decodeMessages([wrong]), `field ${at}`).toThrow(FrameError);
    });
  });
});

describe('an invalid message list', () => {
  it.each([
    ['nothing', undefined],
    ['a string', 'append'],
    ['a list of numbers', [1, 2]],
    ['an unknown type', [[99, 'a', 'b', 1, 1]]],
    ['a negative type', [[-1, 'a', 'b', 1, 1]]],
    ['a type that is an array method', [['map', 'a', 'b', 1, 1]]],
    ['a type that is an array property', [['length', 'a', 'b', 1, 1]]],
    ['a fractional term', [[4, 'a', 'b', 1.5, 1]]],
    ['a negative term', [[4, 'a', 'b', -1, 1]]],
    ['a term above the safe integers', [[4, 'a', 'b', 2 ** 53, 1]]],
  ])('%s is rejected', (_, value) => {
    expect(() => decodeMessages(value)).toThrow(FrameError);
  });

  const entries = packed('append').length - 4;
  it.each([
    ['without a first index', []],
    ['with a string instead of bytes', [1, 'data']],
    ['with an invalid first index', [-1, new Uint8Array(0)]],
    ['that are truncated', [1, Uint8Array.of(1, 0, 5, 9)]],
    ['of an unknown kind', [1, Uint8Array.of(1, 2, 1, 9)]],
  ])('entries %s are rejected', (_, value) => {
    const list = packed('append');
    expect(() => decodeMessages([list.with(entries, value)])).toThrow(FrameError);
  });

  const at = 5;
  it.each([
    ['an empty map', {}],
    ['a list', [1, 2, 3]],
    ['no configuration', { index: 1, term: 1 }],
    ['numbers as voters', { index: 1, term: 1, confState: { voters: [1] } }],
  ])('a snapshot with %s as its position is rejected', (_, value) => {
    expect(() => decodeMessages([packed('snapshot').with(at, value)])).toThrow(FrameError);
  });
});

describe('decoding arbitrary CBOR', () => {
  it('returns a value or throws a FrameError', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        try {
          decodeMessages(decodeCbor(bytes));
        } catch (error) {
          expect(error).toBeInstanceOf(FrameError);
        }
      }),
      { numRuns: 500 },
    );
  });

  it('rejects excessive nesting', () => {
    expect(() => decodeCbor(new Uint8Array(100_000).fill(0x81))).toThrow(FrameError);
  });
});

describe('encoded bytes', () => {
  it('do not change when others are encoded', () => {
    fc.assert(
      fc.property(fc.array(anyMessage, { minLength: 2, maxLength: 6 }), (messages) => {
        const encoded = messages.map((message) => encodeCbor(encodeMessages([message])));
        const decoded = encoded.map((bytes) => decodeMessages(decodeCbor(bytes))[0]);
        expect(decoded).toEqual(messages);
        for (const bytes of encoded) expect(bytes.length).toBe(bytes.buffer.byteLength);
      }),
      { numRuns: 50 },
    );
  });

  it.each([
    ['plain bytes', (bytes: Uint8Array) => bytes],
    ['a Buffer', (bytes: Uint8Array) => Buffer.from(bytes)],
  ])('in a message are copied from the request if they are %s', (_, as) => {
    const data = Uint8Array.of(1, 2, 3);
    const envelope = { from: 'a', to: 'b', term: 1, epoch: 1 };
    const sent: Message[] = [
      { type: 'propose', ...envelope, proposals: [data] },
      {
        type: 'append',
        ...envelope,
        prevIndex: 0,
        prevTerm: 0,
        entries: [{ index: 1, term: 1, kind: 0, data }],
        commit: 0,
        round: 1,
        quiesce: false,
      },
    ];
    const bytes = as(encodeCbor(encodeMessages(sent)));
    const [proposed, appended] = decodeMessages(decodeCbor(bytes));
    bytes.fill(0);
    const kept = [
      proposed?.type === 'propose' ? proposed.proposals[0] : null,
      appended?.type === 'append' ? appended.entries[0]?.data : null,
    ];
    for (const each of kept) {
      expect([...(each ?? [])]).toEqual([1, 2, 3]);
    }
  });
});
