import type { CallContext } from '../../../shared/api/call.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { hasPassword, withoutPassword } from '../auth/receipts.ts';
import type { Dispatcher } from '../rpc/dispatch.ts';

/** Replaces the passwords in the attachments of sockets with receipts: see auth/receipts.ts. */
export class SavedContexts {
  readonly #saved = new WeakMap<CallContext, CallContext>();

  /**
   * The context as it may be attached. A client may send its first request only after a
   * hibernation, so this verifies a password that no request has used yet.
   * @param changed called when that is done, because the result is then another one
   */
  of(context: CallContext, dispatcher: Dispatcher | undefined, changed: () => void): CallContext {
    if (!hasPassword(context)) return context;
    const isSettled = context.credential !== undefined || context.admission !== undefined;
    if (isSettled || dispatcher === undefined) return withoutPassword(context);
    const known = this.#saved.get(context);
    if (known !== undefined) return known;
    const unverified = withoutPassword(context);
    this.#saved.set(context, unverified);
    const keep = (verified: CallContext) => {
      this.#saved.set(context, withoutPassword(verified));
    };
    const verify = async () => {
      const verified = dispatcher.member.authentication.access.authenticate('later', context);
      // Each frame may bring the password again, and a second save would keep the member awake.
      if (!(verified instanceof Promise)) return keep(verified);
      keep(await verified);
      changed();
    };
    // The client's own requests get the error. The next save tries again.
    inBackground(verify().catch(() => void this.#saved.delete(context)));
    return this.#saved.get(context) ?? unverified;
  }
}
