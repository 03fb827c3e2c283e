import { expect, test } from 'vitest';
import { nearestPeers } from './nearest_peers.ts';

test.each([
  ['no locations', 'do://c', {}, 'bc'],
  ['three continents', 'do://c', { a: 'weur', b: 'apac', c: 'enam' }, 'cb'],
  ['a member without a location', 'do://c', { a: 'weur', b: 'apac' }, ''],
  ['another deployment', 'https://c.example', {}, ''],
] as const)('orders the peers with %s', (_, url, locations, order) => {
  const members = [
    { id: 'a', url: 'do://a' },
    { id: 'b', url: 'do://b' },
    { id: 'c', url },
  ];
  expect(nearestPeers(members, 'a', new Map(Object.entries(locations)))).toEqual([...order]);
});
