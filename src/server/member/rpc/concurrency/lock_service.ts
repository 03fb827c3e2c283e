import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../../../shared/api/errors/error.ts';
import { Lock } from '../../../../shared/api/gen/lock_pb.ts';
import { DeleteRangeRequestSchema } from '../../../../shared/api/gen/rpc_pb.ts';
import { EMPTY_BYTES } from '../../../../shared/lib/bytes.ts';
import { validateDeleteRange } from '../../../state/validate.ts';
import { type Route, unary } from '../../requests/service.ts';
import type { RunningMember } from '../../running_member.ts';
import { withoutCode } from '../hide_store_code.ts';
import type { LockQueue } from './lock_queue.ts';

/**
 * etcd's Lock service. The returned key exists while the client holds the lock. Its create revision
 * increases with each holder, so it is the fencing token.
 */
export function lockService(member: RunningMember, queue: LockQueue): Route[] {
  return [
    unary(Lock.method.lock, async (request, context, signal) => {
      const { name, lease } = request;
      const victory = await queue.win({ name, lease, value: EMPTY_BYTES }, context, signal);
      if (victory === null) throw EtcdError.of('sessionExpired');
      const { waiter, owned: header } = victory;
      return { header, key: waiter.key };
    }),
    unary(Lock.method.unlock, async ({ key }, context) => {
      const value = create(DeleteRangeRequestSchema, { key });
      validateDeleteRange(value);
      const { header } = await member.commit({ case: 'deleteRange', value }, context);
      return { header };
    }),
  ].map(withoutCode);
}
