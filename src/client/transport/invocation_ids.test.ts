import { expect, it, vi } from 'vitest';
import { InvocationIds } from './invocation_ids.ts';

it("takes none of the UUIDs that an app's test has mocked", () => {
  using uuids = vi.spyOn(crypto, 'randomUUID').mockReturnValue('1-2-3-4-5');
  expect(new InvocationIds(true).current()).not.toBe(new InvocationIds(true).current());
  expect(uuids).not.toHaveBeenCalled();
});
