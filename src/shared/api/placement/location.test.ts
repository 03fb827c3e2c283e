import { expect, test } from 'vitest';
import { hostOf, readLocations, sharedPlaces } from './location.ts';

const places = (text: string) => {
  const locations = readLocations(text);
  if (typeof locations === 'string') throw new Error(locations);
  return locations;
};

test('reads the locations of members', () => {
  expect([...places('m1=apac-ne,m2=apac-se')]).toEqual([
    ['m1', 'apac-ne'],
    ['m2', 'apac-se'],
  ]);
  expect(places('').size).toBe(0);
  expect(readLocations('m1=moon')).toMatch(/^moon is not a location; there are wnam, /);
  expect(readLocations('m1')).toBe('"m1" is not name=value');
});

test('reports members that end in one place', () => {
  expect(sharedPlaces(places('m1=weur,m2=enam,m3=wnam'))).toEqual([]);
  expect(hostOf('sam')).toBe('enam');
  expect(sharedPlaces(places('m1=sam,m2=enam,m3=oc,m4=oc'))).toEqual([
    'ETCD_LOCATION_HINTS creates m1 (sam hosts no objects) and m2 in enam: an outage stops them all',
    'ETCD_LOCATION_HINTS creates m3 and m4 in oc: an outage stops them all',
  ]);
});
