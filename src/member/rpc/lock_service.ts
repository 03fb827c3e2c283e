import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../api/error.ts';
import { Lock, LockResponseSchema, UnlockResponseSchema } from '../../api/gen/lock_pb.ts';
import { DeleteRangeRequestSchema } from '../../api/gen/rpc_pb.ts';
import { EMPTY_BYTES } from '../../lib/bytes.ts';
import { validateDeleteRange } from '../../state/validate.ts';
import { withoutCode } from './hide_store_code.ts';
import type { LockQueue } from './lock_queue.ts';
import type { RunningMember } from './running_member.ts';
import { longRunning, type Route, unary } from './service.ts';

/**
 * etcd's Lock service. The returned key exists while the client holds the lock. Its create revision
 * increases with each holder, so it is the fencing token.
 */
export function lockService(member: RunningMember, queue: LockQueue): Route[] {
  return [
    longRunning(Lock.method.lock, (request, context, signal) =>
      withoutCode(async () => {
        const { name, lease } = request;
        const victory = await queue.win({ name, lease, value: EMPTY_BYTES }, context, signal);
        if (victory === null) throw EtcdError.of('sessionExpired');
        const { waiter, owned: header } = victory;
        return create(LockResponseSchema, { header, key: waiter.key });
      }),
    ),
    unary(Lock.method.unlock, ({ key }, context) =>
      withoutCode(async () => {
        const value = create(DeleteRangeRequestSchema, { key });
        validateDeleteRange(value);
        const { revision } = await member.consensus.propose(
          { case: 'deleteRange', value },
          context,
        );
        return create(UnlockResponseSchema, { header: member.header(revision) });
      }),
    ),
  ];
}
