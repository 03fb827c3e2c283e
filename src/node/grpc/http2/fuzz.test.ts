import { describe, expect, it } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import { FakeSocket } from '../../../../test/support/node/fake_socket.ts';
import { ModelClient, patternOf } from '../../../../test/support/node/model_client.ts';
import { intBetween, seededPrng } from '../../../shared/lib/prng.ts';
import {
  encodeHeaders,
  type Headers,
  HpackDecoder,
  HpackError,
  MalformedHeaders,
} from './hpack.ts';
import { Http2Connection } from './http2_connection.ts';
import type { ServerStream, StreamReceiver } from './http2_stream.ts';

const HEAD = encodeHeaders([[':status', '200']]);

/** Waits until all pending events have been handled. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Responds to a complete request, in one piece or in several, depending on its stream id. */
class Responder implements StreamReceiver {
  readonly #stream: ServerStream;
  readonly #headers: Headers;
  isOver = false;

  constructor(stream: ServerStream, headers: Headers) {
    this.#stream = stream;
    this.#headers = headers;
  }

  data(bytes: Buffer, isLast: boolean): void {
    const id = Number(this.#headers.get(':path')?.slice(1));
    if (bytes.some((byte) => byte !== (id & 0xff))) throw new Error(`wrong data for ${id}`);
    if (!isLast) return;
    this.isOver = true;
    const { out } = this.#stream;
    const body = patternOf(id, Number(this.#headers.get('answer-bytes')));
    const trailers = encodeHeaders([['id', String(id)]]);
    if (id % 3 === 0) return out.answer(HEAD, body, trailers);
    out.headers(HEAD);
    const cut = body.length >> 1;
    out.data(body.subarray(0, cut), null);
    out.data(body.subarray(cut), null);
    out.end(trailers);
  }

  closed(): void {
    if (this.isOver) return;
    this.isOver = true;
  }

  stopping(): void {}
}

/** A connection, a valid client, and the client's bytes, which arrive in random pieces. */
class Conversation {
  readonly client: ModelClient;
  readonly socket: FakeSocket;
  readonly connection: Http2Connection;
  readonly receivers: Responder[] = [];
  readonly #prng;
  #unsent: Buffer[] = [];

  constructor(seed: number) {
    this.#prng = seededPrng(seed);
    this.socket = new FakeSocket((bytes) => this.client.receive(bytes));
    this.connection = new Http2Connection(this.socket.socket, (stream, headers) => {
      const receiver = new Responder(stream, headers);
      this.receivers.push(receiver);
      return receiver;
    });
    this.client = new ModelClient(this.#prng, (bytes) => this.#unsent.push(bytes));
  }

  between(low: number, high: number): number {
    return intBetween(this.#prng, low, high);
  }

  /** @param change modifies the bytes in transit */
  async deliver(change = (bytes: Buffer): Buffer => bytes): Promise<void> {
    const bytes = change(Buffer.concat(this.#unsent));
    this.#unsent = [];
    for (let at = 0; at < bytes.length; ) {
      const end = at + this.between(1, bytes.length);
      this.socket.push(bytes.subarray(at, end));
      at = end;
    }
    await settled();
  }
}

const seeds = Array.from({ length: cases(40) }, (_, seed) => seed);

describe('with a random valid client', () => {
  it.each(seeds)(
    'every response arrives complete and within the windows (seed %d)',
    async (seed) => {
      const talk = new Conversation(seed);
      const { client, socket, connection } = talk;
      for (let turn = 0; turn < 25; turn++) {
        if (talk.between(0, 5) === 0) socket.block();
        for (let acts = talk.between(1, 12); acts > 0; acts--) client.act();
        await talk.deliver();
        if (talk.between(0, 2) === 0) socket.release();
      }
      socket.release();
      client.finish();
      for (let turn = 0; turn < 200 && connection.streamCount > 0; turn++) await talk.deliver();
      expect(client.failure).toBeNull();
      const open = [...client.streams.values()].filter((each) => !each.isAnswered && !each.isReset);
      expect(open).toEqual([]);
      expect(connection.streamCount).toBe(0);
      socket.destroy();
    },
  );
});

describe('with a client that sends damaged bytes', () => {
  it.each(seeds)('all streams are released (seed %d)', async (seed) => {
    const talk = new Conversation(seed);
    const { client, socket, connection, receivers } = talk;
    // The responses do not matter here.
    client.receive = () => undefined;
    for (let turn = 0; turn < 10 && !socket.destroyed; turn++) {
      for (let acts = talk.between(1, 12); acts > 0; acts--) client.act();
      await talk.deliver((bytes) => {
        const damaged = Buffer.from(bytes);
        for (let times = talk.between(0, 3); times > 0; times--) {
          damaged[talk.between(turn === 0 ? 24 : 0, damaged.length - 1)] = talk.between(0, 255);
        }
        return damaged;
      });
    }
    socket.destroy();
    await settled();
    expect(connection.streamCount).toBe(0);
    expect(receivers.every(({ isOver }) => isOver)).toBe(true);
  });
});

it('arbitrary header bytes are either decoded or rejected', () => {
  const prng = seededPrng(7);
  const parts = [
    '82',
    '86',
    '84',
    '4001610162',
    '0f2f0163',
    '8cf1e3c2e5f23a6ba0ab90f4ff',
    '20',
    'be',
  ];
  let refused = 0;
  for (let round = 0; round < 5_000; round++) {
    const decoder = new HpackDecoder(4_096);
    for (let blocks = 0; blocks < 4; blocks++) {
      const chosen = Array.from({ length: 6 }, () => parts[intBetween(prng, 0, parts.length - 1)]);
      const block = Buffer.from(chosen.join(''), 'hex');
      if (intBetween(prng, 0, 2) > 0) {
        block[intBetween(prng, 0, block.length - 1)] = intBetween(prng, 0, 255);
      }
      try {
        decoder.decode(block);
      } catch (error) {
        refused++;
        if (error instanceof HpackError) break;
        expect(error).toBeInstanceOf(MalformedHeaders);
      }
    }
  }
  expect(refused).toBeGreaterThan(1_000);
});
