import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import { deadlineExceeded } from '../error.ts';
import { type Bytes, bytesOf, type KeySpace, type Value } from '../key_space.ts';
import { nowMs, sleep } from '../limits.ts';
import type { CallOptions } from '../options.ts';
import { Calls } from '../transport/calls.ts';
import { KeyValue } from './key_value.ts';
import { comparison } from './txn.ts';

/**
 * Computes the new value of a key from its current version, which is null if the key does not
 * exist. Null deletes the key, and undefined leaves it as it is.
 */
export type Updater = (
  current: KeyValue | null,
) => Value | null | undefined | Promise<Value | null | undefined>;

/** Reads, computes, and writes if the key has not changed; otherwise begins again. */
export async function update(
  calls: Calls,
  space: KeySpace,
  name: Bytes,
  updater: Updater,
  options: CallOptions,
): Promise<KeyValue | null> {
  refuseExpiry(options, 'the key keeps its own, which a put with ttl sets');
  const key = space.full(name);
  const limits = calls.limits(options);
  const turn = calls.turn(key);
  try {
    for (let tries = 1; ; tries++) {
      await turn.take(tries > 1, limits, calls.closed);
      const [kv] = (await calls.before(calls.unary('/v3/kv/range', { key }, limits))).kvs;
      const current = kv ? new KeyValue(kv, space) : null;
      const next = await updater(current);
      if (next === undefined) return current;
      const value = next === null ? null : bytesOf(next);
      const { header, succeeded } = await calls.unary(
        '/v3/kv/txn',
        {
          compare: [comparison(key, 'Mod', '==', kv?.modRevision ?? 0)],
          success: [
            value
              ? { requestPut: { key, value, ignoreLease: !!kv } }
              : { requestDeleteRange: { key } },
          ],
        },
        limits,
      );
      if (succeeded) {
        const modRevision = header?.revision ?? 0;
        const { createRevision = modRevision, version = 0, lease = 0n } = kv ?? {};
        const written = { key, createRevision, modRevision, version: version + 1, lease };
        return value && new KeyValue({ ...written, value }, space);
      }
      const pauseMs = Calls.pauseMs(tries);
      if (nowMs() + pauseMs >= limits.deadlineMs) throw deadlineExceeded('none');
      await sleep(pauseMs, limits.signal, calls.closed);
    }
  } finally {
    turn.end();
  }
}
