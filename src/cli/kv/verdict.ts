import { attributesOf, passes } from '../../client/adapters/kv_input.ts';
import type { Mark } from '../../client/adapters/marks.ts';
import { kvCopyLimits, kvLimits, kvMoveLimits } from '../../shared/config/workers_kv.ts';
import { equalBytes } from '../../shared/lib/bytes.ts';

/** Why the stores do not agree on a key. */
export type Problem = 'differs' | 'extra' | 'changing' | 'too-large' | 'expiring' | 'invalid';

/** `missing`: the copy may create the key. */
export type Verdict = 'same' | 'missing' | Problem;

/** The content of a key in either store. */
export interface Stored {
  readonly value: Uint8Array;
  readonly metadata: unknown;
  /** In seconds since 1970. */
  readonly expiration: number | undefined;
}

export interface Found {
  /** `unlisted`: the key is newer than the list, so its expiration is unknown. */
  readonly inKv: Stored | 'too-large' | 'unlisted' | null;
  readonly inEtcd: Stored | null;
  /** It was read after both values. */
  readonly mark: Mark | null;
}

export interface Revisions {
  /** When the command began. An earlier mark may be that of an abandoned move. */
  readonly start: number;
  /** Workers KV now shows all writes that began up to this one. */
  readonly settled: number;
}

/** Whether the app itself has given both stores the same value during this run. */
export function provesSame(mark: Mark | null, { start }: Revisions): boolean {
  return typeof mark?.state === 'number' && mark.state > start;
}

export function verdictOn({ inKv, inEtcd, mark }: Found, at: Revisions, isBack: boolean): Verdict {
  if (provesSame(mark, at)) return 'same';
  const isOpen = typeof mark?.state === 'string';
  if ((isOpen && mark.revision > at.settled) || inKv === 'unlisted') return 'changing';
  const [source, target] = isBack ? [inEtcd, inKv] : [inKv, inEtcd];
  if (source === null) return target === null ? 'same' : 'extra';
  if (source === 'too-large') return source;
  if (target !== null && target !== 'too-large' && agree(source, target)) return 'same';
  if (source.value.length > (isBack ? kvLimits : kvCopyLimits).valueBytesMax) return 'too-large';
  if (!passes(() => attributesOf({ metadata: source.metadata }))) return 'invalid';
  // Workers KV may show a deleted key for longer than its minute.
  const isDeleted = !isBack && mark !== null && !isOpen;
  return target === null && !isDeleted ? 'missing' : 'differs';
}

function agree(a: Stored, b: Stored): boolean {
  const apart = Math.abs((a.expiration ?? 0) - (b.expiration ?? 0));
  return (
    equalBytes(a.value, b.value) &&
    JSON.stringify(a.metadata ?? null) === JSON.stringify(b.metadata ?? null) &&
    apart <= kvMoveLimits.expirationSlackSeconds
  );
}
