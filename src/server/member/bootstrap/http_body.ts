import { limits } from '../../../shared/config.ts';
import { concatBytes, textOf } from '../../../shared/lib/bytes.ts';

/** The part of `fetch` that the bootstrap needs. A service binding has it too. */
export type Fetch = (url: string, init: RequestInit, timeoutMs: number) => Promise<Response>;

/**
 * Reads the body of a response as text. Its size is limited, because the server may be any.
 * @throws Error when the body is longer
 */
export async function boundedText({ body }: Response): Promise<string> {
  if (body === null) return '';
  const reader: ReadableStreamDefaultReader<Uint8Array> = body.getReader();
  const chunks: Uint8Array[] = [];
  let length = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return textOf(concatBytes(chunks));
    length += value.length;
    if (length > limits.bootstrapAnswerBytesMax) {
      await reader.cancel();
      throw new Error(`the answer has more than ${limits.bootstrapAnswerBytesMax} bytes`);
    }
    chunks.push(value);
  }
}

/**
 * A field of a value parsed from JSON. Undefined if the value is no object or has no such field.
 */
export function fieldOf(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  return (value as Readonly<Record<string, unknown>>)[name];
}
