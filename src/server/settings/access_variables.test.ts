import { expect, it } from 'vitest';
import { ANONYMOUS } from '../../shared/api/call.ts';
import { admitService } from '../gateway/options/service_props.ts';
import { AccessVariables } from './access_variables.ts';

it('ends the socket of a binding when a deploy takes its role away', () => {
  const deployed = (roles: string) => new AccessVariables({ EDGETCD_BINDING_ROLES: roles });
  const { admission } = admitService({}, ['app']);
  const socket = { ...ANONYMOUS, admission, accessDigest: deployed('app').digest };
  const admits = ['root,app', 'root', ''].map((roles) => deployed(roles).admits(socket));
  expect(admits).toEqual([true, false, false]);
});
