import { isPassword, userPasswordOf } from '../../../shared/api/auth/password.ts';
import type { PasswordCredential } from '../../../shared/api/call.ts';
import type { ReaderNode } from '../raft_node/reader_node.ts';
import type { CredentialCache } from './credential_cache.ts';
import type { KnownPasswords } from './known_passwords.ts';
import { hasPasswordOf, readReceipt, receiptOf } from './receipts.ts';

/**
 * Turns the password of a request, or its receipt, into a credential. Unlike a login, that writes
 * nothing, and lets the cluster sleep on.
 */
export class PasswordCredentials {
  readonly #node: Pick<ReaderNode, 'machine'>;
  readonly #known: KnownPasswords;
  readonly #catchUp: () => Promise<void>;
  /** By token, so that a warm call costs no more than one with the token of a login. */
  readonly #verified;

  /** @param catchUp returns when the state contains every write that completed before the call */
  constructor(
    node: Pick<ReaderNode, 'machine'>,
    known: KnownPasswords,
    cache: CredentialCache,
    catchUp: () => Promise<void>,
  ) {
    this.#node = node;
    this.#known = known;
    this.#catchUp = catchUp;
    this.#verified = cache.kind<PasswordCredential>();
  }

  /** The credential of a token that this member has verified before, if that still holds. */
  cached(token: string): PasswordCredential | null {
    const credential = this.#verified.get(token);
    if (credential === undefined || !this.holds(credential)) return null;
    const { revision: authRevision } = this.#node.machine.auth;
    if (credential.authRevision === authRevision) return credential;
    return this.#keep(token, { ...credential, authRevision });
  }

  /** @returns null if the password is wrong @throws EtcdError if the member cannot tell */
  async verify(token: string): Promise<PasswordCredential | null> {
    const { revision } = this.#node.machine.auth;
    const credential = await this.#verifyHere(token);
    if (credential !== null) return credential;
    // Another member may have applied later changes of users, and a receipt tells whether they
    // matter. A replica applies nothing until its watches have resumed, so these must not wait.
    const mayLag = isPassword(token) || (readReceipt(token)?.passwordRevision ?? 0) > revision;
    if (!mayLag) return null;
    await this.#catchUp();
    return this.#node.machine.auth.revision === revision ? null : this.#verifyHere(token);
  }

  /** Whether the user still has the password. Reads a row only after a change of users. */
  holds({ username, passwordRevision, authRevision, receipt }: PasswordCredential): boolean {
    const { auth } = this.#node.machine;
    if (auth.revision === authRevision) return true;
    const user = auth.user(username);
    if (user === null) return false;
    return user.passwordRevision === passwordRevision || hasPasswordOf(receipt, user);
  }

  async #verifyHere(token: string): Promise<PasswordCredential | null> {
    const sent = userPasswordOf(token);
    const username = (sent ?? readReceipt(token))?.user;
    if (username === undefined) return null;
    // The user may change during the hash, so the credential names the state before it.
    const { auth } = this.#node.machine;
    const { revision: authRevision } = auth;
    const user = auth.user(username);
    const isRight = sent
      ? await this.#known.matches(sent, user?.passwordHash ?? null)
      : user !== null && hasPasswordOf(token, user);
    if (!isRight || user === null) return null;
    const { passwordRevision } = user;
    const receipt = receiptOf(user);
    return this.#keep(token, {
      kind: 'password',
      username,
      passwordRevision,
      authRevision,
      receipt,
    });
  }

  #keep(token: string, credential: PasswordCredential): PasswordCredential {
    this.#verified.set(token, credential);
    return credential;
  }
}
