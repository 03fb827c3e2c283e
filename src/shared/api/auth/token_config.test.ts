import { describe, expect, it } from 'vitest';
import { tokenConfig } from './token_config.ts';

const read = (text: string | undefined, variables: Record<string, string> = {}) =>
  tokenConfig(text, 300, (name) => variables[name]);

describe('ETCD_AUTH_TOKEN', () => {
  it('defaults to simple tokens', () => {
    for (const text of [undefined, '', 'simple']) {
      expect(read(text)).toEqual({ kind: 'simple', ttlMs: 300_000 });
    }
  });

  it('accepts keys as text and from variables', () => {
    const text = 'jwt,pub-key=$JWT_PUBLIC,priv-key=-----BEGIN,sign-method=ES256,ttl=1h30m';
    expect(read(text, { JWT_PUBLIC: 'PEM' })).toEqual({
      kind: 'jwt',
      algorithm: 'ES256',
      publicKey: 'PEM',
      privateKey: '-----BEGIN',
      ttlMs: 5_400_000,
    });
    expect(read('jwt,priv-key=s=cret,sign-method=HS256')).toMatchObject({
      publicKey: null,
      privateKey: 's=cret',
      ttlMs: 300_000,
    });
  });

  it.each([
    ['bearer', /neither simple nor jwt/],
    ['jwt', /sign-method/],
    ['jwt,sign-method=none,pub-key=x', /sign-method/],
    ['jwt,sign-method=RS256', /neither pub-key nor priv-key/],
    ['jwt,sign-method=RS256,pub-key=$MISSING', /no variable MISSING/],
    ['jwt,sign-method=HS256,priv-key=/etc/etcd/jwt', /priv-key is the path of a file/],
    ['jwt,sign-method=HS256,priv-key=keys/for-tokens', /priv-key is the path of a file/],
    ['jwt,sign-method=HS256,pub-key=tokens.key', /pub-key is the path of a file/],
    ['jwt,sign-method=RS256,pub-key=x,ttl=soon', /ttl/],
    ['jwt,sign-method=RS256,pub-key=x,ttl=10ms', /ttl/],
    ['jwt,sign-method=RS256,pub-kye=x', /unknown option pub-kye/],
  ])('reports the error in %s', (text, reason) => {
    expect(() => read(text)).toThrow(reason);
  });

  it('does not include keys in errors', () => {
    expect(() => read('jwt,sign-method=X,priv-key=hush')).not.toThrow(/hush/);
  });
});
