/** Large values have rows of their own: state/mvcc/large_values.ts. */
export const largeValueLimits = {
  /**
   * The bytes of key and value from which a version is large. SQLite keeps about 1,000 bytes of a
   * row in the pages of the tables of keys, and gives the rest whole pages of 4 KiB.
   */
  largeVersionBytes: 900,
  /** In the row of a large version, the numbers before its value and behind it fit in these. */
  valueHeadBytes: 40,
  valueTailBytes: 16,
  /**
   * Large values are written in parts of this size as they come, because a flush that writes all of
   * them blocks the member for 60 ms.
   */
  largeValuesWriteBytes: 65_536,
  /**
   * How many times more space large versions may take before they are moved. One of 1 kB has a row
   * in both kv and history then, each with a page of 4 KiB.
   */
  unmovedSizeFactor: 8,
  /** Records of history checked in one step, and the bytes moved, which takes some milliseconds. */
  movedRecordsPerStep: 512,
  movedBytesPerStep: 131_072,
  /** The pause between two steps. With one of 10 ms, puts take twenty times as long meanwhile. */
  movePauseMs: 30,
} as const;
