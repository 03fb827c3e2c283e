import { expect, it } from 'vitest';
import { FakeEnvironment, settled } from '../../../../../test/support/member/fake_environment.ts';
import { ERRORS } from '../../../../shared/api/errors/error.ts';
import { utf8 } from '../../../../shared/lib/bytes.ts';
import { messageOf } from '../../../../shared/lib/error.ts';
import { Crowds } from './lock_crowds.ts';

it.each([
  ['a slow crowd', 1_000, 10, 2_000, 10_000, ERRORS.slowQueue[1]],
  ['a slow crowd, without a deadline', 1_000, 10, 2_000, null, 'admitted'],
  ['a crowd that has just come', 1_000, 10, 500, 10_000, 'admitted'],
  ['a fast crowd', 1_000, 500, 2_000, 10_000, 'admitted'],
  ['a crowd behind one holder', 1_000, 0, 2_000, 10_000, 'admitted'],
  ['a crowd that came with its holder', 1_000, 1, 2_000, 10_000, 'admitted'],
  ['a short queue', 100, 1, 2_000, 10_000, 'admitted'],
])('a contender meets %s', async (_, length, wins, afterMs, timeoutMs, expected) => {
  const environment = new FakeEnvironment();
  const crowds = new Crowds(environment);
  for (let i = 0; i < length; i++) {
    void crowds.admit(utf8('a'), null, () => new Promise<void>((win) => i < wins && win()));
  }
  await settled();
  environment.advance(afterMs);
  const ask = (name: string) =>
    crowds.admit(utf8(name), timeoutMs, async () => 'admitted').catch(messageOf);
  expect([await ask('a'), await ask('b')]).toEqual([expected, 'admitted']);
});
