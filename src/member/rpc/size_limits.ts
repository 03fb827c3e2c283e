import type { Message } from '@bufbuild/protobuf';
import { messageTooLarge } from '../../api/error_body.ts';
import { marshalledSize } from '../../api/protobuf/message_size.ts';
import { limits } from '../../config.ts';

/**
 * Enforces gRPC's limit on the size of a message. A character of the body becomes at most three
 * bytes of the message, so a short body needs no exact measurement. @throws EtcdError
 */
export function checkRequestSize(request: Message, body: string): void {
  if (3 * body.length <= limits.messageBytesMax) return;
  const size = marshalledSize(request);
  if (size > limits.messageBytesMax) throw messageTooLarge(size);
}
