import { decodeCanonical, encodeBase64 } from '../../shared/api/base64.ts';
import { concatBytes, equalBytes, textOrNull, utf8 } from '../../shared/lib/bytes.ts';

/**
 * A cursor of `EtcdKV` is the last name of its page and this tag, in base64. The tag tells it from
 * a cursor of Workers KV. Releases up to 0.8.0 take the tag for a part of the name, and because of
 * the zeros they still continue with the next name.
 */
const TAG = utf8('\0\0edgetcd');

export interface Position {
  /** The list continues after this name. */
  readonly after: Uint8Array;
  /** False for a bare name, which is the cursor of releases up to 0.8.0 and of Miniflare's KV. */
  readonly isTagged: boolean;
}

export function cursorAfter(name: Uint8Array): string {
  return encodeBase64(concatBytes([name, TAG]));
}

/** Null if edgetcd cannot have returned the cursor for a list with this prefix. */
export function positionOf(cursor: string, prefix: string): Position | null {
  const bytes = decodeCanonical(cursor);
  if (bytes === null) return null;
  if (equalBytes(bytes.subarray(-TAG.length), TAG)) {
    return { after: bytes.subarray(0, -TAG.length), isTagged: true };
  }
  // An opaque cursor may be valid base64 too, but of binary data.
  const isName = !bytes.includes(0) && textOrNull(bytes)?.startsWith(prefix);
  return isName ? { after: bytes, isTagged: false } : null;
}
