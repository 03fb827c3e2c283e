import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../test/support/member/fake_environment.ts';
import { ANYBODY } from '../../../../test/support/member/fake_service.ts';
import { RangeResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { unreadLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { ResponseEncoder, type Room } from '../rpc/response_encoder.ts';
import { SessionRegistry } from './session_registry.ts';

const MB = 1_000_000;
const VALUE = new Uint8Array(20 * MB);
const method = must(methodOf('/v3/kv/range'), 'ranges are served');

/** A member whose sessions only count their bytes. */
function member() {
  const environment = new FakeEnvironment();
  const registry = new SessionRegistry(environment);
  const encoder = new ResponseEncoder(environment);
  const pass = async (ms: number): Promise<void> => {
    await settled();
    environment.advance(ms);
    await settled();
  };
  const open = () => {
    const room: Room = {
      has: (bytes, canWait) => registry.hasRoom(session, bytes, canWait),
      reserve: (bytes, caller) => registry.reserve(session, bytes, caller),
    };
    const session = {
      unreadBytes: 0,
      unreadSinceMs: 0,
      isCutOff: false,
      /** The size of each response, or its error. */
      results: [] as (number | string)[],
      cutOff() {
        session.isCutOff = true;
        registry.delete(session);
      },
      async call(bytes: number, isRead = true, timeoutMs: number | null = null) {
        const read = () =>
          create(RangeResponseSchema, { kvs: [{ value: VALUE.subarray(0, bytes) }] });
        const context = { ...ANYBODY, timeoutMs, hasLeft: () => session.isCutOff };
        try {
          const encoded = encoder.binary(
            { method, again: isRead ? read : null, context },
            read(),
            room,
          );
          if (encoded instanceof Promise) await encoded;
          session.unreadBytes += bytes;
          registry.unread(bytes);
          session.results.push(bytes);
        } catch (error) {
          session.results.push((error as Error).message);
        }
      },
      take() {
        const bytes = session.unreadBytes;
        Object.assign(session, { unreadBytes: 0, unreadSinceMs: environment.nowMs() });
        registry.unread(-bytes);
      },
    };
    registry.add(session);
    return session;
  };
  return { environment, open, pass };
}

describe('the room for unread responses', () => {
  it.each([
    [1, 12, 10 * MB],
    [12, 1, 10 * MB],
    [4, 300, 50_000],
  ])(
    'lets %i sessions read %i times %i bytes at once, however long it takes',
    async (count, reads, bytes) => {
      const { environment, open, pass } = member();
      const sessions = Array.from({ length: count }, open);
      for (const each of sessions) for (let i = 0; i < reads; i++) void each.call(bytes);
      for (let round = 0; round < 6; round++) {
        await pass(unreadLimits.stallMs - 1);
        const unreadBytes = sessions.reduce((sum, each) => sum + each.unreadBytes, 0);
        expect(unreadBytes).toBeLessThan(unreadLimits.bytesMax - unreadLimits.spareBytes);
        for (const each of sessions) each.take();
      }
      for (const each of sessions) expect(each.results).toEqual(Array(reads).fill(bytes));
      await pass(1_000);
      expect(environment.timers).toEqual([]);
    },
  );

  it('delays only the reads of a client that lags, and sends its shorter ones first', async () => {
    const { open, pass } = member();
    const [slow, other] = [open(), open()];
    for (const bytes of [10 * MB, 10 * MB, 20 * MB, 5_000, 100]) void slow.call(bytes);
    void slow.call(MB, false);
    void slow.call(MB, true, 500);
    void other.call(10 * MB);
    await pass(1_000);
    expect(other.results).toEqual([10 * MB]);
    expect(slow.results.splice(0)).toEqual([
      10 * MB,
      10 * MB,
      100,
      MB,
      expect.stringMatching(/deadline/),
    ]);
    slow.take();
    await pass(0);
    expect(slow.results).toEqual([5_000, 20 * MB]);
  });

  it('disconnects a client that has stopped reading when another needs its room', async () => {
    const { open, pass } = member();
    const [stopped, alsoStopped, other] = [open(), open(), open()];
    await Promise.all([stopped.call(20 * MB), alsoStopped.call(15 * MB)]);
    void other.call(10 * MB);
    await pass(unreadLimits.stallMs - 1);
    expect([stopped.isCutOff, other.results]).toEqual([false, []]);
    await pass(limits.lineReviewMs);
    expect([stopped.isCutOff, alsoStopped.isCutOff, other.results]).toEqual([
      true,
      false,
      [10 * MB],
    ]);
  });

  it('disconnects a client that has stopped reading while its own reads wait', async () => {
    const { open, pass } = member();
    const stopped = open();
    for (const bytes of [20 * MB, MB]) void stopped.call(bytes);
    await pass(limits.streamStallMs);
    expect(stopped.isCutOff).toBe(true);
  });

  it('fails only the write whose response has no room', async () => {
    const session = member().open();
    for (const bytes of [20 * MB, 20 * MB, 20 * MB, 100]) await session.call(bytes, false);
    const lost = expect.stringContaining('only its response is lost');
    expect([session.results, session.isCutOff]).toEqual([[20 * MB, 20 * MB, lost, 100], false]);
  });
});
