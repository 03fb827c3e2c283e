import {
  namesSubject,
  SUBJECT,
  SUBJECT_END,
  subjectProblem,
} from '../../../shared/api/auth/subject.ts';
import { bytesOfMapKey, EMPTY_BYTES, mapKey, utf8 } from '../../../shared/lib/bytes.ts';
import { keyRangeOf, prefixRange } from '../mvcc/key_range.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { KeyPermission } from './auth_records.ts';

/**
 * The keys that a permission gives a subject. Those of two subjects never overlap: in each of them
 * the subject ends with the key or before a slash, and a subject with a slash gets none.
 */
export function rangesFor(subject: string, permission: KeyPermission): KeyRange[] {
  const { key, rangeEnd } = permission;
  if (!namesSubject(permission)) return [keyRangeOf(key, rangeEnd)];
  if (subject === '' || subject.includes(SUBJECT_END) || subjectProblem(permission)) return [];
  const pattern = mapKey(key);
  const own = pattern.split(SUBJECT).join(mapKey(utf8(subject)));
  const single = keyRangeOf(bytesOfMapKey(own), EMPTY_BYTES);
  if (rangeEnd.length === 0) return [single];
  const below = pattern.endsWith(SUBJECT) ? own + SUBJECT_END : own;
  return [single, prefixRange(bytesOfMapKey(below))];
}
