import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import { KeyValueSchema } from '../../../shared/api/gen/kv_pb.ts';
import { RangeResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { memoryBudget } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { LargeReads } from './large_reads.ts';

const memory = memoryBudget(3);

function setUp() {
  const environment = new FakeEnvironment({ memory });
  const reads = new LargeReads(environment);
  const log: string[] = [];
  const run = async (name: string, bytes: number, caller = ANONYMOUS): Promise<void> => {
    const read = () => {
      log.push(`${name} reads`);
      const kvs = [create(KeyValueSchema, { value: new Uint8Array(bytes) })];
      return create(RangeResponseSchema, { kvs });
    };
    await reads.run(read, caller);
    log.push(`${name} responds`);
  };
  /** Ends the event: the responses have left. */
  const endEvent = async (): Promise<void> => {
    await new Promise((resolve) => setTimeout(resolve, 0));
    for (const { callback } of environment.timers.splice(0)) callback();
    await new Promise((resolve) => setTimeout(resolve, 0));
  };
  return { run, log, endEvent };
}

it('lets reads wait whose responses do not fit beside others', async () => {
  const { run, log, endEvent } = setUp();
  void run('first', memory.repliesBytesMax);
  void run('second', limits.largeReplyBytes);
  void run('small', limits.largeReplyBytes / 2);
  await new Promise((resolve) => setTimeout(resolve, 0));
  expect(log).toEqual([
    'first reads',
    'second reads',
    'small reads',
    'first responds',
    'small responds',
  ]);
  await endEvent();
  expect(log.slice(5)).toEqual(['second reads', 'second responds']);
});

it('does not read again for a caller that has left', async () => {
  const { run, log, endEvent } = setUp();
  void run('first', memory.repliesBytesMax);
  const gone = run('gone', limits.largeReplyBytes, { ...ANONYMOUS, hasLeft: () => true });
  await Promise.all([expect(gone).rejects.toThrow('canceled'), endEvent()]);
  expect(log).toEqual(['first reads', 'gone reads', 'first responds']);
});

it('refuses a read when too many wait', async () => {
  const { run } = setUp();
  void run('first', memory.repliesBytesMax);
  for (let i = 0; i < limits.largeReadsWaitingMax; i++) void run('next', limits.largeReplyBytes);
  await expect(run('last', limits.largeReplyBytes)).rejects.toThrow('too many requests');
});
