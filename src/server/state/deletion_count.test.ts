import { create } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { deleteRange, ops, put, Single, txn } from '../../../test/support/state/single.ts';
import { type Command, LeaseExpireSchema } from '../../shared/api/gen/command_pb.ts';
import { LeaseRevokeRequestSchema } from '../../shared/api/gen/rpc_pb.ts';

const nested = ops.txn({ failure: [ops.delete('a', 'c')] });

test.each<[Command['request'], number]>([
  [{ case: 'put', value: put('a') }, 0],
  [{ case: 'deleteRange', value: deleteRange('b', '\0') }, 4],
  [{ case: 'txn', value: txn({ success: [ops.put('z'), ops.delete('e'), nested] }) }, 3],
  [{ case: 'leaseRevoke', value: create(LeaseRevokeRequestSchema, { ID: 7n }) }, 3],
  [{ case: 'leaseExpire', value: create(LeaseExpireSchema, { leaseId: 7n }) }, 3],
  [{ case: 'leaseRevoke', value: create(LeaseRevokeRequestSchema, { ID: 8n }) }, 0],
])('counts the keys that command %# would delete, flushed or not', (request, count) => {
  const single = new Single();
  single.grant(7n);
  for (const key of 'ab') single.put(key, '', { lease: 7n });
  single.put('c');
  single.machine.flush();
  single.put('d');
  single.put('e', '', { lease: 7n });
  expect(single.machine.deletionCount(single.encode(request, 1, 99))).toBe(count);
  expect(single.machine.status.keyCount).toBe(5);
});
