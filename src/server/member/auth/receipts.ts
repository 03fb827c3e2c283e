import { isPassword } from '../../../shared/api/auth/password.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { digestOf } from '../../../shared/api/clusters/access.ts';
import type { User } from '../../state/auth/auth_records.ts';

/**
 * A WebSocket outlasts its instance, but no password may be stored. So the member saves a receipt
 * in its place: the user's name, the revision of the password, and a digest of its hash. The
 * revision alone would not do, because after a restore another password may get the same one.
 *
 * Anybody who has a backup can compute a receipt. It therefore counts only in a context that also
 * has it as `receipt`, which no client can set.
 */

const FORM = /^receipt (\d+) (\w+) (.*)$/s;

/** Stands for a password that was wrong, or that no member has verified. */
const NO_RECEIPT = 'receipt';

export function receiptOf({ name, passwordRevision, passwordHash }: User): string {
  return `receipt ${passwordRevision} ${digestOf(passwordHash)} ${name}`;
}

/** Null for any other text. */
export function readReceipt(token: string): { user: string; passwordRevision: number } | null {
  const [, revision, , user] = FORM.exec(token) ?? [];
  return user === undefined ? null : { user, passwordRevision: Number(revision) };
}

/** Whether the user has the password of the receipt, if only because it was set again. */
export function hasPasswordOf(receipt: string, { passwordHash }: User): boolean {
  return FORM.exec(receipt)?.[2] === digestOf(passwordHash);
}

/** Whether an earlier instance has removed the password of this context. */
export function hasLostPassword({ token, receipt }: CallContext): boolean {
  return token === receipt;
}

/** Whether the context must not be stored as it is. */
export function hasPassword({ token, admission }: CallContext): boolean {
  return isPassword(token) || isPassword(admission?.sponsor?.token ?? null);
}

/** The context as it may be stored. Only a password that a member has verified gets a receipt. */
export function withoutPassword(context: CallContext): CallContext {
  // The next instance derives the credential again. That of an admission repeats its sponsor.
  const { credential, admission, ...rest } = context;
  const sponsor = admission?.sponsor;
  const verified = credential?.kind === 'password' ? credential : sponsor;
  const receipt = verified?.receipt ?? NO_RECEIPT;
  const own = sponsor ? { ...admission, sponsor: { ...sponsor, token: receipt } } : admission;
  return { ...rest, token: receipt, receipt, admission: own };
}
