import { expect, it } from 'vitest';
import { Single } from '../../../../test/support/state/single.ts';
import type { Message } from '../../raft/message.ts';
import { knownMessages } from './known_messages.ts';

const envelope = { from: 'a', to: 'b', term: 1, epoch: 1 };
const MESSAGES: readonly Message[] = [
  { ...envelope, type: 'read', id: 1 },
  { ...envelope, type: 'lossNotice', knownEpoch: 2, match: 0, matchTerm: 0, lastIndex: 9 },
];

it('a message is sent once all members know it', () => {
  const single = new Single();
  expect(knownMessages(MESSAGES, single.machine)).toEqual([MESSAGES[0]]);
  single.enableFeatures();
  expect(knownMessages(MESSAGES, single.machine)).toEqual(MESSAGES);
});
