import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import { compareBytes, equalBytes, utf8 } from '../../../shared/lib/bytes.ts';
import { keyRangeOf, prefixRange } from '../../state/mvcc/key_range.ts';

/** The prefixes of a subscription: few and short ones, which cover at least the watched keys. */

/**
 * A subscription that covers this key also asks for progress. To a parent of an earlier release it
 * is a prefix like any other.
 */
export const PROGRESS_KEY = utf8('\0edgetcd/progress');

export function covers(prefixes: readonly Uint8Array[], key: Uint8Array): boolean {
  return prefixes.some((prefix) => commonLength(prefix, key) === prefix.length);
}

/** The longest prefix that all keys of a request's range have. */
export function prefixOfRange(key: Uint8Array, rangeEnd: Uint8Array): Uint8Array {
  const { end } = keyRangeOf(key, rangeEnd);
  for (let length = Math.min(key.length, replicaLimits.prefixBytesMax); ; length--) {
    const prefix = Uint8Array.from(key.subarray(0, length));
    const limit = prefixRange(prefix).end;
    if (limit === null || (end !== null && compareBytes(end, limit) <= 0)) return prefix;
  }
}

/** Adds a prefix. @returns the same list if that covers it already */
export function widened(prefixes: readonly Uint8Array[], added: Uint8Array): readonly Uint8Array[] {
  if (covers(prefixes, added)) return prefixes;
  const kept = prefixes.filter((prefix) => !covers([added], prefix));
  const all = [...kept, added];
  const watched = all.filter((prefix) => !isProgress(prefix));
  if (watched.length <= replicaLimits.prefixesMax) return all;
  const length = Math.min(...watched.map((prefix) => commonLength(prefix, added)));
  return [added.subarray(0, length), ...all.filter(isProgress)];
}

function isProgress(prefix: Uint8Array): boolean {
  return equalBytes(prefix, PROGRESS_KEY);
}

function commonLength(a: Uint8Array, b: Uint8Array): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}
