import {
  type Compare,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
} from '../../../shared/api/gen/rpc_pb.ts';
import { compareBytes, EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { Run } from '../run.ts';
import { fullVersion, type KeyMeta } from './key_index.ts';
import { keyRangeOf } from './key_range.ts';
import type { Mvcc } from './mvcc.ts';
import { scanVersions } from './scan.ts';

/** Whether all comparisons hold; true without any. */
export function* allHold({ mvcc, view }: Run, compares: readonly Compare[]): Sliced<boolean> {
  for (const [at, compare] of compares.entries()) {
    if (at > 0 && mvcc.budget.isSpent) yield;
    if (!(yield* holds(mvcc, compare, view.currentRevision))) return false;
  }
  return true;
}

/**
 * Every key of the range must satisfy the comparison. An empty range counts as one missing key: its
 * numbers are zero, and any comparison of its value fails.
 */
function* holds(mvcc: Mvcc, compare: Compare, revision: number): Sliced<boolean> {
  const { key, target } = compare;
  if (compare.rangeEnd.length === 0 && revision === mvcc.currentRevision) {
    return matches(compare, target === Target.VALUE ? mvcc.newest(key) : mvcc.summary(key));
  }
  const range = keyRangeOf(key, compare.rangeEnd);
  let isMatch = matches(compare, null);
  const needOf = () => (target === Target.VALUE ? 'value' : 'head');
  yield* scanVersions(mvcc, { range, revision, needOf }, (version) => {
    isMatch = matches(compare, version);
    return isMatch;
  });
  return isMatch;
}

function matches(compare: Compare, version: KeyMeta | null): boolean {
  if (compare.target === Target.VALUE && version === null) return false;
  const sign = difference(compare, version);
  switch (compare.result) {
    case Result.EQUAL:
      return sign === 0;
    case Result.NOT_EQUAL:
      return sign !== 0;
    case Result.GREATER:
      return sign > 0;
    case Result.LESS:
      return sign < 0;
    default:
      // etcd accepts an unknown operator.
      return true;
  }
}

/** Compares the key with the request. A value for another target counts as zero or empty. */
function difference({ target, targetUnion: union }: Compare, version: KeyMeta | null): number {
  switch (target) {
    case Target.VERSION:
      return order(version?.version ?? 0, union.case === 'version' ? union.value : 0n);
    case Target.CREATE:
      return order(
        version?.createRevision ?? 0,
        union.case === 'createRevision' ? union.value : 0n,
      );
    case Target.MOD:
      return order(version?.modRevision ?? 0, union.case === 'modRevision' ? union.value : 0n);
    case Target.LEASE:
      return order(version?.lease ?? 0n, union.case === 'lease' ? union.value : 0n);
    case Target.VALUE:
      return compareBytes(
        fullVersion(version)?.value ?? EMPTY_BYTES,
        union.case === 'value' ? union.value : EMPTY_BYTES,
      );
    default:
      return 0;
  }
}

function order(a: number | bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
