import type { Feature } from '../../../shared/config/features.ts';
import type { Message } from '../../raft/message.ts';
import type { StateMachine } from '../../state/state_machine.ts';

/** The messages that earlier releases do not know, with their features. */
const NEW_MESSAGES: { readonly [type in Message['type']]?: Feature } = {
  lossNotice: 'lossNotice',
  quorumRead: 'quorumReads',
  wake: 'wakeNotice',
};

/**
 * The messages that all members know. Another one is not sent, because the member that gets it
 * would reject all messages that come with it.
 */
export function knownMessages(
  messages: readonly Message[],
  machine: Pick<StateMachine, 'supports'>,
): readonly Message[] {
  const isKnown = ({ type }: Message): boolean => {
    const feature = NEW_MESSAGES[type];
    return feature === undefined || machine.supports(feature);
  };
  return messages.every(isKnown) ? messages : messages.filter(isKnown);
}
