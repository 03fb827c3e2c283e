import type { messages } from '../../client/index.ts';
import { mapKey } from '../../shared/lib/bytes.ts';

/** What the user has typed and not saved. It stays while the user looks at other keys. */
export interface Draft {
  readonly text: string;
  /** The version that the user has edited; null: there was no such key. */
  readonly base: messages.KeyValue | null;
}

const drafts = new Map<string, Draft>();

export function draftOf(key: Uint8Array): Draft | null {
  return drafts.get(mapKey(key)) ?? null;
}

export function keepDraft(key: Uint8Array, draft: Draft | null): void {
  if (draft === null) drafts.delete(mapKey(key));
  else drafts.set(mapKey(key), draft);
}

window.addEventListener('beforeunload', (event) => {
  if (drafts.size > 0) event.preventDefault();
});
