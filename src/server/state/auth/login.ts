import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { AuthLogin, AuthTokenRenew } from '../../../shared/api/gen/command_pb.ts';
import type { Auth } from './auth_store.ts';
import type { Tokens } from './tokens.ts';
import { validatePasswordHash } from './validate_auth.ts';

/** The index and time of a command, which its token gets. */
export interface Place {
  readonly index: number;
  readonly timeMs: number;
}

/**
 * Creates a token after a member has verified the password against its own state. If the user has
 * changed since, the login fails and the client must repeat it.
 */
export function login(auth: Auth, tokens: Tokens, request: AuthLogin, place: Place) {
  if (!auth.enabled) throw EtcdError.of('authNotEnabled');
  const { name, upgradedHash, tokenDigest } = request;
  const user = auth.user(name);
  if (user === null || BigInt(user.passwordRevision) !== request.passwordRevision) {
    throw EtcdError.of('authOldRevision');
  }
  validatePasswordHash(upgradedHash);
  // The password is the same, so its revision, the auth revision and all tokens stay valid.
  if (upgradedHash !== '') auth.putUser({ ...user, passwordHash: upgradedHash });
  if (tokenDigest.length > 0) {
    const expiresMs = expiryOf(place, request.ttlMs);
    tokens.add(tokenDigest, { username: name, index: place.index, expiresMs });
  }
  return {};
}

/** Does not revive a token that is gone. */
export function renewToken(tokens: Tokens, request: AuthTokenRenew, place: Place) {
  tokens.renew(request.tokenDigest, expiryOf(place, request.ttlMs));
  return {};
}

function expiryOf({ timeMs }: Place, ttlMs: bigint): number {
  return timeMs + Number(ttlMs);
}
