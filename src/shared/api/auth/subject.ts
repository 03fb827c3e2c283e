import { limits } from '../../config.ts';
import { equalBytes, mapKey, utf8 } from '../../lib/bytes.ts';
import { wellFormed } from '../json/text.ts';
import { prefixRequest } from '../key_prefix.ts';

/**
 * The subject of a token is its claim `sub`: one of the app's users, many of which share a user of
 * the cluster. A permission may name it, and then gives each subject keys of its own.
 */

/** Stands for the subject in the key of a permission. */
export const SUBJECT = `\${sub}`;

/** Ends the subject in a key, so that the keys of `a` do not include those of `ab`. */
export const SUBJECT_END = '/';

interface Keys {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** The subject of a claim; empty unless it is a text that UTF-8 preserves, and not too long. */
export function subjectOf(claim: unknown): string {
  if (typeof claim !== 'string' || wellFormed(claim) !== claim) return '';
  return utf8(claim).length > limits.authNameBytesMax ? '' : claim;
}

export function namesSubject({ key, rangeEnd }: Keys): boolean {
  return mapKey(key).includes(SUBJECT) || mapKey(rangeEnd).includes(SUBJECT);
}

/** Why a permission that names the subject could give it keys of another one; null: it cannot. */
export function subjectProblem(keys: Keys): string | null {
  if (!namesSubject(keys)) return null;
  const { key, rangeEnd } = keys;
  if (rangeEnd.length > 0 && !equalBytes(rangeEnd, prefixRequest(key).rangeEnd)) {
    return `has ${SUBJECT} in a range: only a single key or a prefix may have it`;
  }
  const [, ...rests] = (mapKey(key) + SUBJECT_END).split(SUBJECT);
  const isEnded = rests.length > 0 && rests.every((rest) => rest.startsWith(SUBJECT_END));
  return isEnded ? null : `must have ${SUBJECT} at the end of its key, or before ${SUBJECT_END}`;
}
