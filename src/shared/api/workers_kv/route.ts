/**
 * The messages of the route by which `edgetcd kv copy` reaches Workers KV. A GET returns the moves.
 * A POST names one of them by its text, so that it fails once a deploy has changed that move.
 */
export const KV_PATH = '/kv';

export interface ListedKey {
  readonly name: string;
  readonly expiration?: number | undefined;
}

export interface SentValue {
  /** In base64. */
  readonly value: string;
  readonly metadata?: unknown;
}

/** Without a value, it deletes the key. */
export type SentWrite = ListedKey & Partial<SentValue>;

/** By the field that a request has. */
export interface KvSteps {
  readonly list: {
    readonly request: { readonly prefix: string; readonly cursor: string };
    readonly response: { readonly keys: readonly ListedKey[]; readonly cursor: string | null };
  };
  readonly read: {
    readonly request: readonly string[];
    /** The keys share the bytes of one value, so a key that is too large here may fit alone. */
    readonly response: readonly (SentValue | 'too-large' | null)[];
  };
  readonly write: {
    readonly request: readonly SentWrite[];
    readonly response: readonly ('written' | 'expiring' | 'invalid')[];
  };
}
