import { randomFillSync } from 'node:crypto';
import { utf8 } from '../../src/shared/lib/bytes.ts';

/** All keys of the test begin with this. With authentication, its user has no others. */
export const ALL = 's/';
/** Keys without a lease. Only these are deleted by ranges. */
export const DATA = `${ALL}data/`;
export const LEASED = `${ALL}leased/`;
/** The prefix with read leases. */
export const FLAGS = `${ALL}flags/`;
/** Keys with a deadline. */
export const TIMED = `${ALL}timed/`;
export const PRESENT = `${ALL}present`;
export const LOCK = `${ALL}lock`;

export function prefixRange(prefix: string) {
  const next = String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
  return { key: utf8(prefix), rangeEnd: utf8(prefix.slice(0, -1) + next) };
}

/** Random values of this length are never equal. */
const UNIQUE_BYTES = 12;
let count = 0;

/** A put that the history can tell from every other: by its value, or else by its key. */
export function uniquePut(key: string, bytes = UNIQUE_BYTES) {
  const name = bytes >= UNIQUE_BYTES ? key : `${key}/${++count}`;
  return { key: utf8(name), value: randomFillSync(new Uint8Array(bytes)) };
}
