import { decodeBase64, encodeBase64 } from '../../shared/api/base64.ts';
import type { Span, WatchSpec } from './watcher.ts';

/** A stream as compact JSON, from which another instance of the member can continue it. */
export interface SavedStream {
  readonly nextId: string;
  readonly watches: readonly SavedWatch[];
  /** The id of the cluster to which the revisions belong. Earlier releases did not save it. */
  readonly cluster?: string;
  /** The watch that has sent some fragments of a revision, and the rest of that revision. */
  readonly unfinished?: { readonly id: string; readonly span: Span };
}

/** A watch with the options of its client. */
export interface WatchOptions {
  readonly spec: WatchSpec;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
}

/** Id, key and range end in base64, the next revision, and the flags below. */
export type SavedWatch = readonly [
  id: string,
  key: string,
  rangeEnd: string,
  next: number,
  flags: number,
];

const PREV_KV = 1;
const NO_PUT = 2;
const NO_DELETE = 4;
const PROGRESS_NOTIFY = 8;
const FRAGMENT = 16;
/** The watch has passed its start revision, so it may get progress notifications. */
const BEGUN = 32;
const WITH_DEADLINES = 64;

export function encodeWatch(id: bigint, watch: WatchOptions, next: number): SavedWatch {
  const { spec, progressNotify, fragment } = watch;
  const flags =
    (spec.prevKv ? PREV_KV : 0) |
    (spec.withDeadlines ? WITH_DEADLINES : 0) |
    (spec.noPut ? NO_PUT : 0) |
    (spec.noDelete ? NO_DELETE : 0) |
    (progressNotify ? PROGRESS_NOTIFY : 0) |
    (fragment ? FRAGMENT : 0) |
    ((spec.startRevision ?? 0) < next ? BEGUN : 0);
  const rangeEnd = encodeBase64(spec.rangeEnd ?? new Uint8Array(0));
  return [String(id), encodeBase64(spec.key), rangeEnd, next, flags];
}

/**
 * The new instance may be behind what the old one has sent, so the watch goes on at `next` even if
 * that is in the future.
 */
export function decodeWatch([id, key, rangeEnd, next, flags]: SavedWatch) {
  const has = (flag: number) => (flags & flag) !== 0;
  const spec: WatchSpec = {
    key: decodeBase64(key),
    rangeEnd: decodeBase64(rangeEnd),
    startRevision: has(BEGUN) ? next - 1 : next,
    prevKv: has(PREV_KV),
    withDeadlines: has(WITH_DEADLINES),
    noPut: has(NO_PUT),
    noDelete: has(NO_DELETE),
  };
  const options = { spec, progressNotify: has(PROGRESS_NOTIFY), fragment: has(FRAGMENT) };
  return { id: BigInt(id), options, next };
}
