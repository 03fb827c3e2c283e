import { expect, it, vi } from 'vitest';
import { POLL } from '../../../test/support/polls.ts';
import { delayBody } from './delivery.ts';

it('a body that its caller has abandoned ends when the object has written it', async () => {
  const ended = vi.fn();
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  delayBody(readable, () => ({ durable: null, ms: 0 }), ended);
  const writer = writable.getWriter();
  await writer.write(Uint8Array.of(1));
  expect(ended).not.toHaveBeenCalled();
  await writer.close();
  await vi.waitFor(() => expect(ended).toHaveBeenCalled(), POLL);
});
