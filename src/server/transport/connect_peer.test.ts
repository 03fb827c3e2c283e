import { expect, test } from 'vitest';
import { platformLimits } from '../../shared/config/platform.ts';
import { durableObjectLink } from './connect_peer.ts';
import { DEPTH_HEADER } from './peer_link.ts';

test('members that call each other ask for a socket before half of the allowed depth', async () => {
  let received = 0;
  const upgrades: number[] = [];
  const fetch = async (_: string, init: RequestInit) => {
    const headers = new Headers(init.headers);
    const depth = Number(headers.get(DEPTH_HEADER));
    if (headers.has('upgrade')) upgrades.push(depth);
    // The peer calls back.
    received = depth + 1;
    return new Response('');
  };
  const never = () => false;
  const options = { timeoutMs: 1, idleMs: 1, mayUsePieces: never, isSteady: never };
  const link = durableObjectLink(
    () => ({ fetch }),
    { ...options, after: () => never },
    () => received + 1,
  );
  for (let i = 0; i < platformLimits.depthMax; i++) await link.request(Uint8Array.of(i));
  expect(upgrades[0]).toBeGreaterThan(3);
  expect(upgrades[0]).toBeLessThan(platformLimits.depthMax / 2);
});
