import { describe, expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../../test/support/member/fake_environment.ts';
import { utf8 } from '../../../../shared/lib/bytes.ts';
import { Crowds } from './lock_crowds.ts';

const NAME = utf8('a');
const each = (count: number, ms: number): number[] => Array(count).fill(ms);

/** A queue of this length, after handovers that took these times. */
async function queueAfter(length: number, handoversMs: readonly number[]) {
  const environment = new FakeEnvironment();
  const crowds = new Crowds(environment);
  const wins: ((victory: true | null) => void)[] = [];
  for (let i = 0; i <= length + handoversMs.length; i++) {
    void crowds.admit(NAME, null, () => new Promise((win) => wins.push(win)));
  }
  for (const ms of [0, ...handoversMs]) {
    environment.advance(ms);
    wins.shift()?.(true);
    await settled();
  }
  const ask = (timeoutMs: number) => {
    const refusal = crowds.refusalOfLease(NAME, timeoutMs);
    return refusal ? (refusal.mayRetry ? 'later' : 'refused') : 'admitted';
  };
  /** So many waiters find their keys deleted. */
  const lose = (count: number) => {
    for (const win of wins.splice(0, count)) win(null);
    return settled();
  };
  return { environment, crowds, ask, lose };
}

it.each([
  ['a slow crowd', 1_000, each(10, 200), 10_000, false],
  ['a slow crowd, without a deadline', 1_000, each(10, 200), null, true],
  ['a crowd that has just come', 1_000, each(10, 50), 10_000, true],
  ['a fast crowd', 1_000, each(300, 5), 10_000, true],
  ['a crowd behind one holder', 1_000, [30_000], 10_000, true],
  ['a crowd after a crashed holder', 400, [30_000, 25], 60_000, true],
  ['a crowd after several', 400, [25, 30_000, 30_000, 25, 25, 10_000, 25], 60_000, true],
  ['a crowd after a slow holder and a crashed one', 400, [8, 900, 8, 30_000], 60_000, true],
  ['a slow crowd after a crashed holder', 400, [30_000, 500, 500], 60_000, false],
  ['a crowd that was slow', 400, [...each(20, 1_000), ...each(40, 20)], 10_000, true],
  ['a crowd that moves in fits', 400, [...each(30, 2), ...each(10, 400)], 10_000, false],
  ['a short queue', 100, each(10, 1_000), 10_000, true],
])('a contender meets %s', async (_, length, handoversMs, timeoutMs, isAdmitted) => {
  const { crowds } = await queueAfter(length, handoversMs);
  const ask = (name: string) => crowds.admit(utf8(name), timeoutMs, async () => true).catch(String);
  expect(await ask('a')).toEqual(isAdmitted || expect.stringContaining('outlasts the timeout'));
  expect(await ask('b')).toBe(true);
});

it('waiters that give up do not make a queue look fast', async () => {
  const { ask, lose } = await queueAfter(600, each(100, 40));
  await lose(200);
  expect(ask(10_000)).toBe('later');
});

it.each([
  [20, 'admitted'],
  [40, 'refused'],
])('in a lasting overload, 200 waiters of %i ms each leave a contender %s', async (ms, answer) => {
  const { environment, ask, lose } = await queueAfter(600, each(100, ms));
  expect(ask(10_000)).toBe('later');
  await lose(400);
  expect(ask(10_000)).toBe('admitted');
  environment.advance(5_000);
  expect(ask(10_000)).toBe(answer);
});

describe('a queue of 8 s that has refused a contender', () => {
  async function refusing(timeoutMs: number) {
    const queue = await queueAfter(400, each(100, 20));
    expect(queue.ask(timeoutMs)).toBe('later');
    return queue;
  }

  it('at first admits whoever has the time, and lets the others ask again', async () => {
    const { environment, ask } = await refusing(7_000);
    environment.advance(3_000);
    expect([ask(10_000), ask(4_000)]).toEqual(['admitted', 'later']);
  });

  it('is kept short once the overload lasts, until it is over', async () => {
    const { environment, ask } = await refusing(7_000);
    environment.advance(3_500);
    expect(ask(10_000)).toBe('refused');
    environment.advance(10_000);
    expect(ask(10_000)).toBe('admitted');
  });

  it.each([
    ['the same one', 5_250, 'later'],
    ['a new one', 7_000, 'refused'],
  ])('and %s after a quarter of the timeout', async (_, timeoutMs, answer) => {
    const { environment, ask } = await refusing(7_000);
    environment.advance(1_750);
    expect([ask(timeoutMs), ask(5_000)]).toEqual(['later', answer]);
  });

  it('does not judge a patient contender by impatient ones', async () => {
    const { environment, ask } = await refusing(1_000);
    environment.advance(600);
    expect([ask(1_000), ask(10_000), ask(7_000)]).toEqual(['refused', 'admitted', 'later']);
  });
});
