import type { messages } from '../client/index.ts';
import { endOfPrefix } from '../client/key_space.ts';
import { compareBytes, EMPTY_BYTES, equalBytes } from '../shared/lib/bytes.ts';
import { type KeyRange, keyAfter } from './keys.ts';

/** What users may do, as the members decide it (`src/server/state/auth`). */

/** The role that may do everything, and the user who must have it. */
export const ROOT = 'root';

export type Access = 'read' | 'write';

/** A permission, and the role that has it. */
export interface Grant {
  readonly role: string;
  readonly permission: messages.Permission;
}

const UNBOUNDED = Uint8Array.of(0);

export function singleKey(key: Uint8Array): KeyRange {
  return { key, rangeEnd: EMPTY_BYTES };
}

export type Scope =
  | { readonly kind: 'all' }
  | { readonly kind: 'key' | 'prefix' | 'from' | 'range'; readonly key: Uint8Array };

/** Names a range as a reader would. */
export function scopeOf({ key, rangeEnd }: KeyRange): Scope {
  if (rangeEnd.length === 0) return { kind: 'key', key };
  if (equalBytes(rangeEnd, UNBOUNDED)) {
    const isAll = key.length === 0 || equalBytes(key, UNBOUNDED);
    return isAll ? { kind: 'all' } : { kind: 'from', key };
  }
  if (equalBytes(rangeEnd, endOfPrefix(key))) return { kind: 'prefix', key };
  return { kind: 'range', key };
}

export interface Decision {
  readonly isAllowed: boolean;
  /** Permissions that allow it together. If it is refused: those for a part of the keys. */
  readonly grants: readonly Grant[];
}

/**
 * Whether somebody with these permissions may read or write every possible key of the range. The
 * role root needs none: ask {@link ROOT} first.
 */
export function decide(grants: readonly Grant[], access: Access, range: KeyRange): Decision {
  const other = access === 'read' ? 'WRITE' : 'READ';
  const able = grants.filter(({ permission }) => permission.permType !== other);
  const end = endOf(range);
  const needed: Grant[] = [];
  // Each step takes the permission that reaches furthest from where the ones before it end.
  for (let at = range.key; isBefore(at, end); ) {
    let next: Grant | null = null;
    let reached: Uint8Array | null = at;
    for (const grant of able) {
      const grantEnd = endOf(grant.permission);
      if (compareBytes(grant.permission.key, at) > 0 || !isFurther(grantEnd, reached)) continue;
      next = grant;
      reached = grantEnd;
    }
    if (next === null) break;
    needed.push(next);
    if (reached === null || !isBefore(reached, end)) return { isAllowed: true, grants: needed };
    at = reached;
  }
  return { isAllowed: false, grants: able.filter((grant) => overlap(grant.permission, range)) };
}

/** The first key behind the range; null: there is none. */
function endOf({ key, rangeEnd }: KeyRange): Uint8Array | null {
  if (rangeEnd.length === 0) return keyAfter(key);
  return equalBytes(rangeEnd, UNBOUNDED) ? null : rangeEnd;
}

function isBefore(key: Uint8Array, end: Uint8Array | null): boolean {
  return end === null || compareBytes(key, end) < 0;
}

function isFurther(end: Uint8Array | null, than: Uint8Array | null): boolean {
  return than !== null && (end === null || compareBytes(end, than) > 0);
}

function overlap(a: KeyRange, b: KeyRange): boolean {
  return isBefore(a.key, endOf(b)) && isBefore(b.key, endOf(a));
}
