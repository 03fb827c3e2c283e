import { expect, test } from 'vitest';
import { nearestTo, placeOf } from './origin.ts';

const at = (continent: string, latitude: number, longitude: number) => ({
  continent,
  latitude: String(latitude),
  longitude: String(longitude),
});

test.each([
  ['Tokyo', at('AS', 35.7, 139.7), 'apac-ne'],
  ['Los Angeles', at('NA', 34, -118.2), 'wnam'],
  ['Istanbul', at('AS', 41, 29), 'eeur'],
  ['Samoa, across the date line', at('OC', -13.8, -171.8), 'oc'],
  ['Buenos Aires', at('SA', -34.6, -58.4), 'SA'],
])('prefers the coordinates to the continent: %s', (_, origin, place) => {
  expect(placeOf(origin)).toBe(place);
});

test('takes the continent where coordinates are missing or malformed', () => {
  expect(placeOf({ continent: 'AS' })).toBe('AS');
  expect(placeOf({ continent: 'AN', latitude: '', longitude: null })).toBe('OC');
  expect(placeOf({ continent: 'T1', latitude: 'north', longitude: '3' })).toBeNull();
  expect(placeOf(undefined)).toBeNull();
});

test('finds the nearest of some locations', () => {
  expect(nearestTo({ continent: 'SA' }, ['weur', 'enam', 'oc'])).toBe('enam');
  expect(nearestTo({ continent: 'SA' }, [])).toBeNull();
  expect(nearestTo({}, ['weur'])).toBeNull();
});
