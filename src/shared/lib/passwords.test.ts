import { expect, it } from 'vitest';
import { withoutPasswords } from './passwords.ts';

it.each([
  'not "http://root:PASSWORD@etcd.example:2379/x?y"',
  'not "m1=http://a:2380,m2=https://ann@example.org:PASSWORD@[::1]:2380,m3=do://:PASSWORD@c"',
])('hides any password in %s', (text) => {
  for (const password of ['plain', '1234', 'a@b', 'a/b#c?d', 'a:b,c', 'a"b', 'a b']) {
    const shown = withoutPasswords(text.replaceAll('PASSWORD', password));
    expect(shown).toBe(text.replaceAll('PASSWORD', '***'));
  }
});

it('hides the password of an endpoint without a scheme', () => {
  expect(withoutPasswords('not "root:secret@host:2379"')).toBe('not "root:***@host:2379"');
});

it.each([
  'http://127.0.0.1:2379 has no key "user:ann@example.org"',
  'http://[::1]:2379 and http://ann@host:2379 differ',
  '{"path":"/v3/keys/ann@host:1"}',
])('leaves %s as it is', (text) => {
  expect(withoutPasswords(text)).toBe(text);
});
