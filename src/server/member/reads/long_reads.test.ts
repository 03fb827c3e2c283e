import { expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../test/support/member/fake_environment.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import { LongReads } from './long_reads.ts';

it.each([
  [false, null, 'too many long reads'],
  [true, 30_000, 'too many long reads'],
  [true, null, 'served'],
])('self-hosted: %s, timeout: %s, after 25 s: %s', async (isSelfHosted, timeoutMs, outcome) => {
  const environment = new FakeEnvironment({ isSelfHosted });
  const budget = { total: 0, renew() {} };
  const machine = { budget, pin: () => () => {} } as unknown as StateMachine;
  const reads = new LongReads(environment, { machine, guard: (work) => work() });
  function* lasting(slices: number) {
    for (let i = 0; i < slices; i++) {
      budget.total++;
      yield;
    }
    return 'served';
  }
  void reads.run(() => lasting(4), { timeoutMs: 60_000 });
  await environment.fireNext();
  const second = Promise.resolve(reads.run(() => lasting(2), { timeoutMs })).catch(String);
  await settled();
  environment.timeMs += 25_000;
  await environment.pass(100);
  expect(await second).toContain(outcome);
});
