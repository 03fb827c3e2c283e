import { describe, expect, it } from 'vitest';
import { isRebindable, isThisMachine } from './host_name.ts';

describe('host names', () => {
  it.each([
    'localhost',
    'localhost.',
    'app.localhost',
    '127.0.0.1',
    '127.1.2.3',
    '0.0.0.0',
    '[::1]',
  ])('%s is this machine', (host) => {
    expect(isThisMachine(host)).toBe(true);
    expect(isRebindable(host)).toBe(false);
  });

  it.each(['10.0.0.1', '[fe80::1]', 'host.docker.internal'])(
    '%s is another machine without a public name',
    (host) => {
      expect(isThisMachine(host)).toBe(false);
      expect(isRebindable(host)).toBe(false);
    },
  );

  it.each([
    'evil.example',
    'localhost.evil.example',
    'notlocalhost',
    '127.0.0.1.evil.example',
    'internal.example',
    '1.2.3',
    '',
  ])('%j can resolve to any address', (host) => {
    expect(isThisMachine(host)).toBe(false);
    expect(isRebindable(host)).toBe(true);
  });
});
