import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { DEADLINE_REQUIRED } from '../../src/shared/api/deadline.ts';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { holds } from '../sim/violation.ts';
import { CallError, type Door } from './doors/door.ts';
import { TIMED } from './keys.ts';
import { attempt } from './patience.ts';

const TTL_MS = 1_500;
const TIMEOUT_MS = 10_000;

let count = 0;

/**
 * Y13: writes a key with a deadline, and reads it before and right after that time. All processes
 * have the same clock. The check of the history has the key's events.
 */
export async function useDeadline(writer: Door, reader: Door): Promise<void> {
  const key = utf8(`${TIMED}${++count}`);
  const atMs = Date.now() + TTL_MS;
  const put = create(KV.method.put.input, { key, deadlineMs: BigInt(atMs), ...DEADLINE_REQUIRED });
  const isWritten = await writer.call(KV.method.put, put, TIMEOUT_MS).then(
    () => true,
    (error) => {
      if (!(error instanceof CallError)) throw error;
      holds(error.code !== Code.notFound, 'Y13', () => `a put with a deadline: ${error.message}`);
      return false;
    },
  );
  const exists = async () => {
    const range = create(KV.method.range.input, { key });
    const response = await attempt(reader.call(KV.method.range, range, TIMEOUT_MS));
    return response && (response as { kvs: unknown[] } & typeof response).kvs.length > 0;
  };
  const isMissed = isWritten && (await exists()) === false;
  holds(!isMissed || Date.now() >= atMs, 'Y13', () => `key ${count} ends before its deadline`);
  while (Date.now() < atMs) await sleep(atMs - Date.now());
  holds((await exists()) !== true, 'Y13', () => `key ${count} outlives its deadline`);
}
