import type { HistoryVersion } from './history_version.ts';
import type { KeyMeta } from './key_index.ts';
import type { KeyVersion } from './key_version.ts';

/** A changed key and the version that it replaces. Events are built from it on demand. */
export interface Change {
  readonly version: HistoryVersion;
  /**
   * The previous live version; null when the key was created or did not exist. It is complete if
   * the client needs it, and often if a watcher does.
   */
  readonly previous: KeyMeta | KeyVersion | null;
}
