import { expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { httpStatusOf } from '../../../shared/api/errors/error_body.ts';
import { RequestLimit } from './request_limit.ts';

/** Makes requests until one is refused. @returns how many were not */
function burst(limit: RequestLimit | null): number {
  for (let served = 0; served < 1_000; served++) {
    try {
      limit?.count();
    } catch (error) {
      expect(error).toEqual(
        new EtcdError(
          Code.resourceExhausted,
          'edgetcd: too many requests for this cluster: its limit is 10 per second',
        ),
      );
      return served;
    }
  }
  return Number.POSITIVE_INFINITY;
}

it('allows the requests of one second at once, and then as many as time passes', () => {
  const environment = new FakeEnvironment({ requestsPerSecondMax: 10 });
  const limit = RequestLimit.of(environment);
  expect(burst(limit)).toBe(10);
  environment.advance(99);
  expect(burst(limit)).toBe(0);
  environment.advance(1);
  expect(burst(limit)).toBe(1);
  environment.advance(350);
  expect(burst(limit)).toBe(3);
  environment.advance(60_000);
  expect(burst(limit)).toBe(10);
  expect(httpStatusOf(Code.resourceExhausted)).toBe(429);
});

it('does not exist by default', () => {
  expect(RequestLimit.of(new FakeEnvironment())).toBeNull();
});
