import { ANONYMOUS } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Patience } from '../../../shared/api/waiting/line.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { equalInConstantTime } from '../../../shared/lib/constant_time.ts';
import type { HashQueue } from './hash_queue.ts';

/** The maximum that the platform allows, used for all new passwords. */
const ITERATIONS = 100_000;
/** The minimum for hashes that clients send: fewer iterations would give no protection. */
const ITERATIONS_MIN = 1_000;
const SALT_BYTES = 16;
const DIGEST_BYTES = 32;

/** PHC string format: the hash contains the parameters that are needed to check a password. */
const FORMAT = /^\$pbkdf2-sha256\$i=(\d{1,7})\$([A-Za-z0-9+/]{16,64})\$([A-Za-z0-9+/]{43})$/;

interface Hash {
  readonly iterations: number;
  readonly salt: Uint8Array;
  readonly digest: Uint8Array;
}

/**
 * Creates and checks password hashes on the member that received the request. Each hash costs tens
 * of milliseconds of CPU by design.
 */
export class Passwords {
  readonly #queue: HashQueue | null;
  readonly #iterations: number;

  /**
   * @param iterations fewer in tests only
   * @param queue null where no member runs
   */
  constructor(iterations = ITERATIONS, queue: HashQueue | null = null) {
    this.#queue = queue;
    this.#iterations = iterations;
  }

  /** @throws EtcdError if the password is too long, or too many hashes are pending */
  async hash(password: string): Promise<string> {
    const salt = crypto.getRandomValues(new Uint8Array(SALT_BYTES));
    const digest = await this.#derive(password, salt, this.#iterations, ANONYMOUS);
    return `$pbkdf2-sha256$i=${this.#iterations}$${base64(salt)}$${base64(digest)}`;
  }

  /**
   * Whether the password matches the hash. Without a hash, as for an unknown user, the check takes
   * equally long, so that its duration does not reveal which users exist.
   */
  async matches(
    password: string,
    hash: string | null,
    caller: Patience = ANONYMOUS,
  ): Promise<boolean> {
    const known = hash === null ? null : parse(hash);
    const { iterations, salt, digest } = known ?? this.#dummyHash;
    const derived = await this.#derive(password, salt, iterations, caller);
    return equalInConstantTime(derived, digest) && known !== null;
  }

  /** Whether the hash has other parameters than a new one, so the password must be hashed again. */
  isOutdated(hash: string): boolean {
    return parse(hash)?.iterations !== this.#iterations;
  }

  get #dummyHash(): Hash {
    const salt = new Uint8Array(SALT_BYTES);
    return { iterations: this.#iterations, salt, digest: new Uint8Array(DIGEST_BYTES) };
  }

  #derive(
    password: string,
    salt: Uint8Array,
    iterations: number,
    caller: Patience,
  ): Promise<Uint8Array> {
    const bytes = utf8(password);
    if (bytes.length > limits.authPasswordBytesMax) throw EtcdError.of('passwordTooLong');
    const derive = async () => {
      const key = await crypto.subtle.importKey('raw', bytes, 'PBKDF2', false, ['deriveBits']);
      const bits = await crypto.subtle.deriveBits(
        { name: 'PBKDF2', hash: 'SHA-256', salt, iterations },
        key,
        8 * DIGEST_BYTES,
      );
      return new Uint8Array(bits);
    };
    return this.#queue?.run(derive, caller) ?? derive();
  }
}

/** Whether this member can check passwords against a hash that a client sent. */
export function isPasswordHash(hash: string): boolean {
  return parse(hash) !== null;
}

function parse(hash: string): Hash | null {
  const match = FORMAT.exec(hash);
  if (match === null) return null;
  const [, count = '', salt = '', digest = ''] = match;
  const iterations = Number(count);
  if (iterations < ITERATIONS_MIN || iterations > ITERATIONS) return null;
  return { iterations, salt: fromBase64(salt), digest: fromBase64(digest) };
}

/** Base64 without padding, as the PHC format requires. */
function base64(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes)).replaceAll('=', '');
}

function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
}
