import { expect, it } from 'vitest';
import { neighbours } from './neighbours.ts';

const THREE = 'm1=do://m1,m2=do://m2,m3=do://m3';

it.each([
  ['a deployment of one member', 'default', '', '', 1],
  ['members in one place', 'm1', THREE, '', 3],
  ['members in several places', 'm1', THREE, 'm1=weur,m2=enam,m3=wnam', 1],
  ['two of three in one place', 'm1', THREE, 'm1=weur,m2=enam,m3=weur', 2],
  ['a location that hosts no objects', 'm1', THREE, 'm1=sam,m2=enam,m3=wnam', 2],
  ['a member without a hint among others with one', 'm3', THREE, 'm1=weur,m2=weur', 1],
  ['a member that was added later', 'm4', THREE, '', 4],
  ['a member that a move has added', 'apac-ne-4', THREE, 'm1=weur,m2=enam,m3=wnam', 3],
  ['a federation', 'm1', 'm1=https://a.example,m2=https://b.example', '', 1],
  ['an invalid list', 'm1', 'm1', 'weur', 1],
])('counts the members that may share the isolate: %s', (_, name, cluster, hints, count) => {
  expect(neighbours(name, cluster, hints)).toBe(count);
});
