const KiB = 1024;

/** Limits of one page of the changes of keys: state/mvcc/changes.ts. */
export const historyLimits = {
  /** Each change may need another row, for the previous value. */
  changesMax: 1_000,
  /** A page ends after the revision with which it has this many bytes. */
  pageBytes: 512 * KiB,
  /**
   * A page ends within a revision before it has more than these. In JSON, perhaps with the text
   * beside the base64, they fit in a response of any member.
   */
  pageBytesMax: 2 * KiB * KiB,
  /** What a change takes in JSON beside its key and values. */
  changeBytes: 512,
  /** The history that is read for a page, which takes some ten milliseconds. */
  scanBytesMax: KiB * KiB,
  /** Newer versions of a key that are passed on the way to an old one. */
  stepsMax: 64,
} as const;
