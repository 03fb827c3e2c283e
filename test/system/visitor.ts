import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdError, type Presence } from '../../src/client/index.ts';
import { holds } from '../sim/violation.ts';
import { connect } from './doors/client.ts';
import type { Target } from './doors/door.ts';
import type { History } from './history.ts';
import { PRESENT } from './keys.ts';
import { eventually } from './patience.ts';

/** Y11: stays present through all faults until the signal. Y3 checks that its key then goes. */
export async function visit(target: Target, history: History, signal: AbortSignal): Promise<void> {
  using etcd = connect(target, undefined, false);
  let presence: Presence | null = null;
  while (presence === null) {
    if (signal.aborted) return;
    presence = await etcd.presence(PRESENT, '', { ttl: 4 }).catch((error) => {
      return error instanceof EtcdError ? sleep(400, null) : Promise.reject(error);
    });
  }
  if (!signal.aborted) await once(signal, 'abort');
  const { signal: over } = presence;
  await eventually('Y11', () => {
    holds(!over.aborted, 'Y11', () => `the presence has ended: ${over.reason}`);
    return history.leasedKeys.has(PRESENT) ? null : `${PRESENT} has not returned`;
  });
}
