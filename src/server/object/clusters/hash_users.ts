import type { AuthPlan } from '../../../shared/api/clusters/auth_options.ts';
import type { InitialAuth, InitialUser } from '../../../shared/api/clusters/definition.ts';
import { Passwords } from '../../member/auth/passwords.ts';

/**
 * Replaces the passwords of a new cluster's users with hashes, one after the other, so that few
 * wait at a time. The hashes are random: only one member may make them, for all founders.
 * @throws EtcdError if a password is too long
 */
export async function hashUsers(
  { roles, users }: AuthPlan,
  passwords = new Passwords(),
): Promise<InitialAuth> {
  const hashed: InitialUser[] = [];
  for (const { name, password, roles: granted } of users) {
    const passwordHash = password === null ? null : await passwords.hash(password);
    hashed.push({ name, passwordHash, roles: granted });
  }
  return { roles, users: hashed };
}
