import { describe, expect, it } from 'vitest';
import { METHODS } from '../../../shared/api/methods.ts';
import { methodRule, ruledMethods } from './method_permissions.ts';

describe('method permissions', () => {
  it('exist exactly for the methods of the API', () => {
    const methods = new Set(METHODS.map(({ service, name }) => `${service}/${name}`));
    expect(ruledMethods().sort()).toEqual([...methods].sort());
  });

  it('require root for unknown methods', () => {
    expect(methodRule('etcdserverpb.KV', 'Unknown')).toBe('admin');
    expect(methodRule('nobody.Knows', 'it')).toBe('admin');
  });

  it('allow only AuthStatus and Authenticate without a token', () => {
    const open = METHODS.filter(({ service, name }) => methodRule(service, name) === 'anyone');
    expect(open.map(({ path }) => path)).toEqual(['/v3/auth/status', '/v3/auth/authenticate']);
  });
});
