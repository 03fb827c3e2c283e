import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { DeadlinesToLeases, KeysExpire } from '../../../shared/api/gen/command_pb.ts';
import { limits } from '../../../shared/config.ts';
import { compareBytes } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import { refuseWhenCorrupt } from '../alarm.ts';
import { deleteKeys } from '../mvcc/deletion.ts';
import type { Run } from '../run.ts';
import type { Store } from '../store/store.ts';

/**
 * Deletes the keys whose deadlines have passed at the time of the command, in key order and in one
 * revision. A key that was replaced since the proposal has another id, and stays.
 */
export function* expireKeys(parts: Store, { leaseIds }: KeysExpire, run: Run): Sliced<object> {
  checkApplicable(parts);
  if (!parts.version.supports('expiryWhenCorrupt')) refuseWhenCorrupt(parts.alarms);
  const { leases, timeMs } = run;
  const keys = [...new Set(leaseIds)].flatMap((id) => {
    const deadline = leases.deadlines.get(id);
    return deadline !== null && deadline.atMs <= timeMs ? [deadline.key] : [];
  });
  keys.sort(compareBytes);
  yield* deleteKeys(run, (from) => keys.slice(from === null ? 0 : keys.indexOf(from)));
  return {};
}

/** @throws EtcdError at the limit of leases */
export function deadlinesToLeases(parts: Store, request: DeadlinesToLeases, timeMs: number): void {
  checkApplicable(parts);
  refuseWhenCorrupt(parts.alarms);
  for (const id of request.leaseIds) parts.leases.adopt(id, request.isRenewal ? null : timeMs);
}

/**
 * A downgrade leaves no deadline. Its proposer has turned them into leases, except those that
 * clients have set since. @throws EtcdError
 */
export function closeDeadlines({ leases }: Store, timeMs: number): void {
  const { deadlines } = leases;
  if (deadlines.count > limits.expiriesPerCommand) throw EtcdError.of('deadlinesBeforeDowngrade');
  for (const { id } of [...deadlines.upTo(Infinity)]) leases.adopt(id, timeMs);
  deadlines.close();
}

/**
 * These commands have no level mark, because a restored cluster has deadlines before it has a
 * level. Behind a downgrade they fail as they do in a release that does not know them.
 */
function checkApplicable({ version, leases }: Store): void {
  const isKnown = version.supports('deadlines') || leases.deadlines.count > 0;
  if (!isKnown) throw EtcdError.of('internal');
}
