import { decodeBase64 } from '../../api/base64.ts';
import { toHex } from '../../lib/bytes.ts';

/** A key with its value, in the form of its JSON. */
export interface KeyJson {
  readonly key: string;
  readonly value?: string;
  readonly mod_revision: string;
}

/** Longer numbers do not fit into a comparison, and no store reaches them. */
const TAG = /^([1-9]\d{0,17})-[\da-f]{16}$/;

/**
 * The entity tag of a key, without its quotes: its mod_revision and a digest of its value. A
 * cluster that is restored or created again uses the same revisions for other values, and may even
 * have the same id.
 */
export async function entityTag(revision: string, value: Uint8Array): Promise<string> {
  const digest = await crypto.subtle.digest('SHA-256', value);
  return `${revision}-${toHex(new Uint8Array(digest, 0, 8))}`;
}

/** Null for a key that does not exist. */
export async function tagOfKey(kv: KeyJson | undefined): Promise<string | null> {
  return kv ? entityTag(kv.mod_revision, decodeBase64(kv.value ?? '')) : null;
}

/** Null if no key can have this tag. */
export function revisionOfTag(tag: string): string | null {
  return TAG.exec(tag)?.[1] ?? null;
}
