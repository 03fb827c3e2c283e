import { create, fromBinary } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../test/support/member/fake_environment.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { outcomeOfError } from '../../../shared/api/errors/outcome.ts';
import { RangeResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { memoryBudget, responseLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { Pieces } from './pieces.ts';
import { ResponseEncoder } from './response_encoder.ts';

const VALUE = new Uint8Array(100_000);
/** Five values fit in one piece, and twenty in a response. */
const memory = { ...memoryBudget(3), replyCharsMax: 700_000, responseBytesMax: 2_050_000 };
const method = must(methodOf('/v3/kv/range'), 'ranges are served');
const OLD_GATEWAY = { token: null, timeoutMs: null, requireLeader: false };
const GATEWAY = { ...OLD_GATEWAY, pieces: 'json' } as const;

const responseOf = (values: number) =>
  create(RangeResponseSchema, { kvs: Array.from({ length: values }, () => ({ value: VALUE })) });

describe('the response to a unary call', () => {
  let environment: FakeEnvironment;
  let encoder: ResponseEncoder;

  beforeEach(() => {
    environment = new FakeEnvironment({ memory });
    encoder = new ResponseEncoder(environment);
  });

  function read(values: number, context: CallContext = OLD_GATEWAY) {
    const again = () => responseOf(values);
    return encoder.json({ method, again, context }, again());
  }
  const write = (values: number) =>
    encoder.binary({ method, again: null, context: OLD_GATEWAY }, responseOf(values));

  function outcomeOf(encode: () => unknown): string {
    try {
      encode();
      return 'done';
    } catch (error) {
      expect((error as EtcdError).message).toMatch('the answer is too large');
      return outcomeOfError(error as EtcdError);
    }
  }

  it('is one piece if it fits, and a stream of them otherwise', async () => {
    expect(read(5, GATEWAY)).toBeTypeOf('string');
    const json = await new Response((read(20, GATEWAY) as Pieces).stream()).json();
    expect(json).toMatchObject({ kvs: { length: 20 } });
    const bytes = await new Response((write(20) as Pieces).stream()).bytes();
    expect(fromBinary(RangeResponseSchema, bytes).kvs).toHaveLength(20);
  });

  it('of a self-hosted member goes in pieces sooner, and waits for no slow client', () => {
    encoder = new ResponseEncoder(new FakeEnvironment({ isSelfHosted: true }));
    expect(read(15, GATEWAY)).toBeTypeOf('string');
    expect(read(25)).toBeTypeOf('string');
    for (let i = 0; i < 20; i++) expect(read(100, GATEWAY)).toBeInstanceOf(Pieces);
  });

  it('of a self-hosted member waits for room until its deadline, also in a crowd', async () => {
    environment = new FakeEnvironment({ isSelfHosted: true });
    encoder = new ResponseEncoder(environment);
    const response = responseOf(100);
    const begin = (timeoutMs: number | null) =>
      encoder.json({ method, again: () => response, context: { ...GATEWAY, timeoutMs } }, response);
    const sent: Pieces[] = [];
    const errors: unknown[] = [];
    for (const timeoutMs of [...Array<null>(300).fill(null), 30_000]) {
      void Promise.resolve(begin(timeoutMs)).then(
        (pieces) => sent.push(pieces as Pieces),
        (error) => errors.push(error),
      );
    }
    environment.advance(25_000);
    await settled();
    expect([sent.length, errors]).toEqual([26, []]);
    environment.advance(5_100);
    await settled();
    expect(errors).toEqual([EtcdError.of('deadlineExceeded')]);
    for (const pieces of sent) {
      pieces.close();
      await settled();
    }
    expect(sent).toHaveLength(300);
  });

  it('that is too large rejects a read, but does not deny a write', () => {
    expect(outcomeOf(() => read(21, GATEWAY))).toBe('none');
    expect(outcomeOf(() => read(6))).toBe('none');
    expect(outcomeOf(() => write(21))).toBe('unknown');
    expect([outcomeOf(() => write(15)), outcomeOf(() => write(15))]).toEqual(['done', 'unknown']);
  });

  it.each([
    ['has read it', (first: Pieces) => new Response(first.stream()).text()],
    ['has gone', (first: Pieces) => first.stream().cancel()],
    ['has stalled', () => environment.pass(limits.streamStallMs + limits.streamSweepMs)],
  ])('waits for the room of another one, until its client %s', async (_, end) => {
    const first = read(15, GATEWAY) as Pieces;
    let second: unknown = null;
    void (read(15, { ...GATEWAY, timeoutMs: 2 * limits.streamStallMs }) as Promise<Pieces>).then(
      (pieces) => {
        second = pieces;
      },
    );
    await settled();
    expect(second).toBeNull();
    await end(first);
    await settled();
    expect(second).toBeInstanceOf(Pieces);
    expect(() => first.next()).toThrow('does not read');
    await environment.pass(limits.streamSweepMs);
    (second as Pieces).close();
    await environment.pass(limits.streamSweepMs);
    expect(environment.timers).toEqual([]);
  });

  it('outlasts any pause of its client, without a timer, while the room suffices', async () => {
    const stream = (read(12, GATEWAY) as Pieces).stream();
    await environment.pass(2 * limits.streamStallMs);
    expect(environment.timers).toEqual([]);
    expect(read(7, GATEWAY)).toBeInstanceOf(Pieces);
    expect(await new Response(stream).json()).toMatchObject({ kvs: { length: 12 } });
  });

  it.each([
    ['read', (values: number) => read(values, GATEWAY)],
    ['write', write],
  ])('to a %s ends only as many stalled ones as it needs', async (_, respond) => {
    const [first, second] = [respond(9) as Pieces, respond(9) as Pieces];
    await environment.pass(2 * limits.streamStallMs);
    expect(respond(9)).toBeInstanceOf(Pieces);
    expect(() => first.next()).toThrow('does not read');
    expect(second.next()).not.toBeNull();
  });

  it('in a session does not keep its member awake for ever', () => {
    const pieces = write(9) as Pieces;
    environment.advance(responseLimits.sessionPauseMsMax);
    expect(environment.timers).toEqual([]);
    expect(() => pieces.next()).toThrow('does not read');
  });

  it.each([
    [1_500, 1_000],
    [21_000, 14_000],
    [null, 20_000],
  ])('with the timeout %s is refused after %s ms', async (timeoutMs, waitMs) => {
    read(12, GATEWAY);
    const ends: unknown[] = [];
    const note = (end: unknown) => ends.push(end);
    void (read(15, { ...GATEWAY, timeoutMs }) as Promise<Pieces>).then(note, note);
    // This one fits, but is behind the other.
    void (read(7, { ...GATEWAY, timeoutMs: 60_000 }) as Promise<Pieces>).then(note, note);
    await environment.pass(waitMs);
    expect(ends).toEqual([]);
    await environment.pass(limits.lineReviewMs);
    expect(ends).toHaveLength(2);
    expect(ends).toContainEqual(EtcdError.of('tooManyLargeReplies'));
    expect(ends).toContainEqual(expect.any(Pieces));
  });
});
