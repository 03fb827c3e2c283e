import { certifiedName } from '../../../shared/api/auth/certificate_token.ts';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import type { BasicCredentials } from '../../../shared/api/v2/v2_call.ts';
import { insufficientCredentials, V2Error } from '../../../shared/api/v2/v2_error.ts';
import type { RunningMember } from '../../member/running_member.ts';
import { V2Accounts } from '../../state/v2/v2_users.ts';

const CLOSED =
  'edgetcd: the v2 API is closed: it has users of its own, so neither the root password nor the ' +
  'role of a binding opens it. Use /v3/keys, or set ALLOW_NONE_AUTHENTICATION=yes, which opens v2 ' +
  'to everyone until you enable its authentication at /v2/auth';

/** Authenticates the users of v2, by HTTP Basic or by the common name of a certificate. */
export class V2Logins {
  readonly #member: RunningMember;

  constructor(member: RunningMember) {
    this.#member = member;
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
    const { user } = credentials;
    const { knownPasswords } = this.#member.authentication.access;
    const hash = this.#hashOf(user);
    if (hash !== undefined && (await knownPasswords.matches(credentials, hash))) return user;
    // Another member may have applied later changes of users.
    await this.#member.consensus.linearizable(ANONYMOUS);
    const newest = this.#hashOf(user);
    if (newest === undefined) return this.#guest();
    const isRight = newest !== hash && (await knownPasswords.matches(credentials, newest));
    if (!isRight) throw insufficientCredentials();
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
}
