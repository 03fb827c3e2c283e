import type { DescMessage, Message, MessageShape } from '@bufbuild/protobuf';
import { type MessageName, planOf } from '../protobuf/message_plan.ts';
import { JsonDecoder, zeroMessage } from './decode.ts';
import { encodeMessage } from './encode.ts';
import { scanValue, skipBlanks } from './scan.ts';

/** Only a descriptor gives a message its type. */
type Shape<Schema> = Schema extends DescMessage ? MessageShape<Schema> : Message;

/**
 * Decodes the JSON body of a request. An empty body is an empty message, and anything after the
 * first value is ignored.
 * @throws EtcdError InvalidArgument, with the text of etcd 3.5's gateway
 */
export function decodeJson<Schema extends MessageName>(
  schema: Schema,
  text: string,
): Shape<Schema> {
  const next = decodeJsonNext(schema, text, 0);
  return next?.message ?? shapeOf<Schema>(zeroMessage(planOf(schema.typeName)));
}

export interface NextMessage<Schema extends MessageName> {
  readonly message: Shape<Schema>;
  /** The offset after the message. */
  readonly end: number;
}

/**
 * Decodes the message at `offset`, after optional white space: the body of a stream holds a
 * sequence of messages. Null if only white space is left.
 * @throws EtcdError as {@link decodeJson}
 */
export function decodeJsonNext<Schema extends MessageName>(
  schema: Schema,
  text: string,
  offset: number,
): NextMessage<Schema> | null {
  const start = skipBlanks(text, offset);
  if (start === text.length) return null;
  const { end, ends } = scanValue(text, start, 'unexpected EOF');
  const message = new JsonDecoder(text, ends).message(planOf(schema.typeName), { start, end });
  return { message: shapeOf<Schema>(message), end };
}

/**
 * Encodes a message as the gateway returns it, without a newline.
 * @param withText adds `key_utf8` to `key`, and so on, where the bytes are valid UTF-8
 */
export function encodeJson<Schema extends DescMessage>(
  schema: Schema,
  message: MessageShape<Schema>,
  withText?: boolean,
): string;
export function encodeJson(schema: MessageName, message: Message, withText?: boolean): string;
export function encodeJson(schema: MessageName, message: Message, withText = false): string {
  const properties = message as unknown as Record<string, unknown>;
  return encodeMessage(planOf(schema.typeName), properties, withText);
}

/** The cast is safe: the decoder sets every field of the plan, which is derived from the schema. */
function shapeOf<Schema extends MessageName>(
  message: Readonly<Record<string, unknown>>,
): Shape<Schema> {
  return message as unknown as Shape<Schema>;
}
