import { expect, it } from 'vitest';
import type { MemberBindings } from '../../settings/bindings.ts';
import { serveProbe } from './limit_probes.ts';

it.each([
  ['runs', 1_000, 1],
  ['is held', Infinity, 0],
])("the probe finds that SQLite's clock %s", async (_, readingsPerMs, allowed) => {
  let readings = 0;
  const exec = () => ({ raw: () => [[Math.floor(readings++ / readingsPerMs) / 1_000]] });
  const storage = { sql: { exec } } as unknown as DurableObjectStorage;
  const query = JSON.stringify({ probe: 'clockMs', cluster: 'edgetcd', depth: 2 });
  const { body } = await serveProbe(query, storage, {} as MemberBindings);
  expect(JSON.parse(body)).toEqual({ allowed, refusal: null });
});
