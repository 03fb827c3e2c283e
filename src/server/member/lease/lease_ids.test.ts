import { expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { Single } from '../../../../test/support/state/single.ts';
import { LeaseIds } from './lease_ids.ts';

it('a new id is positive, large, unused, and higher than the last one', () => {
  const member = new Single();
  const environment = new FakeEnvironment();
  const first = new LeaseIds(new FakeEnvironment()).next(member.machine);
  member.grant(first);
  const ids = new LeaseIds(environment);
  const second = ids.next(member.machine);
  expect(second).toBe(first + 1n);
  environment.timeMs++;
  expect(ids.next(member.machine)).toBeGreaterThan(second);
  for (const id of [first, second]) {
    expect(id).toBeGreaterThan(2n ** 31n);
    expect(id).toBeLessThan(2n ** 63n);
  }
});
