import { certifiedName } from '../../../shared/api/auth/certificate_token.ts';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import type { BasicCredentials } from '../../../shared/api/v2/v2_call.ts';
import { insufficientCredentials, V2Error } from '../../../shared/api/v2/v2_error.ts';
import { limits } from '../../../shared/config.ts';
import { toHex, utf8 } from '../../../shared/lib/bytes.ts';
import type { RunningMember } from '../../member/running_member.ts';
import { V2Accounts } from '../../state/v2/v2_users.ts';

const CLOSED =
  'edgetcd: the v2 API is closed: it has users of its own, so neither the root password nor the ' +
  'role of a binding opens it. Use /v3/keys, or set ALLOW_NONE_AUTHENTICATION=yes, which opens v2 ' +
  'to everyone until you enable its authentication at /v2/auth';

/** Authenticates the users of v2, by HTTP Basic or by the common name of a certificate. */
export class V2Logins {
  readonly #member: RunningMember;
  /** Digests of verified pairs of a password and its hash: each takes 30 ms to verify. */
  readonly #right;

  constructor(member: RunningMember) {
    this.#member = member;
    this.#right = member.authentication.access.cache.kind<true>();
  }

  get accounts(): V2Accounts {
    return new V2Accounts(this.#member.machine.v2);
  }

  /**
   * Returns the name of the user, or an empty string for a guest. A deployment that does not serve
   * the public has no guests. @throws EtcdError
   */
  async userOf(credentials: BasicCredentials): Promise<string> {
    if (credentials === null || credentials === 'malformed') {
      if (!this.accounts.enabled) return this.#guest();
      if (credentials === null && this.#member.environment.config.auth.open) return '';
      throw insufficientCredentials();
    }
    if ('certificateToken' in credentials) return this.#certified(credentials.certificateToken);
    const { user, password } = credentials;
    const hash = this.#hashOf(user);
    if (hash !== undefined && (await this.#fits(password, hash))) return user;
    // Another member may have applied later changes of users.
    await this.#member.consensus.linearizable(ANONYMOUS);
    const newest = this.#hashOf(user);
    if (newest === undefined) return this.#guest();
    if (newest === hash || !(await this.#fits(password, newest))) throw insufficientCredentials();
    return user;
  }

  /** As in etcd, a common name that is no user counts as a guest. */
  async #certified(token: string): Promise<string> {
    const name = await certifiedName(token, this.#member.environment.config.auth.certificateKey);
    if (name === null || !this.accounts.enabled) return this.userOf(null);
    // Another member may have applied later changes of users.
    if (!this.accounts.user(name)) await this.#member.consensus.linearizable(ANONYMOUS);
    return this.accounts.user(name) ? name : this.userOf(null);
  }

  /** @throws EtcdError if the deployment has no guests */
  #guest(): string {
    if (!this.#member.environment.config.auth.open) throw new V2Error(110, CLOSED, 0);
    return '';
  }

  /** Null for an unknown user; undefined while authentication is off. */
  #hashOf(name: string): string | null | undefined {
    return this.accounts.enabled ? (this.accounts.user(name)?.passwordHash ?? null) : undefined;
  }

  async #fits(password: string, hash: string | null): Promise<boolean> {
    // No user has such a long password, and hashing it would cost much.
    if (utf8(password).length > limits.authPasswordBytesMax) return false;
    // The digest is fast, so it must not leave memory. The hash in it contains the salt.
    const pair = utf8(`${hash}\n${password}`);
    const name = toHex(new Uint8Array(await crypto.subtle.digest('SHA-256', pair)));
    if (this.#right.get(name) === true) return true;
    const fits = await this.#member.authentication.passwords.matches(password, hash);
    if (fits) this.#right.set(name, true);
    return fits;
  }
}
