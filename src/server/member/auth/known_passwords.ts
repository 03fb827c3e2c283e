import { sha256 } from '@noble/hashes/sha2.js';
import type { UserPassword } from '../../../shared/api/auth/password.ts';
import { limits } from '../../../shared/config.ts';
import { toHex, utf8 } from '../../../shared/lib/bytes.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import type { CredentialCache } from './credential_cache.ts';
import type { Passwords } from './passwords.ts';

/**
 * Checks the passwords that come with each request, in v2 and v3. It hashes a password once,
 * whether that is right or wrong, and however many requests bring it at the same time.
 */
export class KnownPasswords {
  readonly #passwords: Pick<Passwords, 'matches'>;
  readonly #right;
  /** Anybody can add to these, so they must not evict what real users need. */
  readonly #wrong = new Cache<true>(limits.authWrongPasswordsMax, Number.POSITIVE_INFINITY);
  readonly #checking = new Map<string, Promise<boolean>>();

  constructor(passwords: Pick<Passwords, 'matches'>, cache: CredentialCache) {
    this.#passwords = passwords;
    this.#right = cache.kind<true>();
  }

  /** @param hash null for an unknown user @throws EtcdError if too many hashes are pending */
  async matches({ user, password }: UserPassword, hash: string | null): Promise<boolean> {
    // No user has such a long password, and hashing it would cost much.
    if (utf8(password).length > limits.authPasswordBytesMax) return false;
    // The digest is fast, so it must not leave memory. The hash in it contains the salt. Without
    // the name, all unknown users would share a verdict, and its speed would give them away.
    const key = toHex(sha256(utf8(JSON.stringify([user, password, hash]))));
    if (this.#right.get(key)) return true;
    if (this.#wrong.get(key)) return false;
    const checking = this.#checking.get(key) ?? this.#check(key, password, hash);
    this.#checking.set(key, checking);
    return checking;
  }

  async #check(key: string, password: string, hash: string | null): Promise<boolean> {
    try {
      const isRight = await this.#passwords.matches(password, hash);
      if (isRight) this.#right.set(key, true);
      else this.#wrong.set(key, true, 0);
      return isRight;
    } finally {
      this.#checking.delete(key);
    }
  }
}
