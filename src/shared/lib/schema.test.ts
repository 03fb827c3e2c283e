import { expect, it } from 'vitest';
import { schemaMismatch } from './schema.ts';

it('accepts only its own schema version, and explains how to recover other data', () => {
  expect(schemaMismatch(2, 2)).toBeNull();
  expect(schemaMismatch(1, 2)).toBe(
    'the data was written by an earlier release (schema version 1, this one knows 2): ' +
      'go back to that release; to move on, copy its keys through the API to a new cluster',
  );
  expect(schemaMismatch(3, 2)).toBe(
    'the data was written by a later release (schema version 3, this one knows 2): ' +
      'run that release, or a later one',
  );
});

it('names the release that wrote the data', () => {
  expect(schemaMismatch(3, 2, '0.4.0')).toMatch(
    /^the data was written by a later release 0\.4\.0 /,
  );
});
