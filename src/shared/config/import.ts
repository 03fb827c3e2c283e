const MiB = 1024 * 1024;

/** Limits of `edgetcd import` and `edgetcd export`, and of the same in the console. */
export const importLimits = {
  /** A half-saved plan of this age has no run any more. A younger one may be in its sync. */
  abandonedPlanMs: 3_600_000,
  /**
   * Objects that follow one another, as in an export, are read in parts of about this size. A part
   * with short keys takes thirty times its size in memory.
   */
  partBytes: 4 * MiB,
  /** Any other file is read whole. A bulk file of Workers KV has at most 100 MB. */
  wholeBytesMax: 128 * MiB,
  /** The parser of YAML keeps several objects for each value. */
  yamlBytesMax: 32 * MiB,
  /** The keys of such a file take about 1 GB, and a heap may be limited to twice that. */
  wholeKeysMax: 2_000_000,
  /** A pipe cannot be read twice, so more than this goes to a temporary file. */
  pipedBytesMax: 16 * MiB,
  /** The keys and values in a page of an export. A response takes several times that in memory. */
  pageBytes: 4 * MiB,
  /** A page of small keys takes a member some 50 ms, which is about a round trip. */
  pageKeys: 4_000,
  /** An undo begins a page again with fewer keys once it has read this much for it. */
  pageBytesMax: 32 * MiB,
  /** Transactions of reads that a command sends at once. Together they are a quarter of a page. */
  readsInFlightMax: 8,
  /** Transactions that a command writes at once. They keep a member busy from 100 ms away. */
  writesInFlightMax: 16,
  /** Their keys and values, of which gateway and member each hold several copies. */
  bytesInFlightMax: 2 * MiB,
  /** How long they may wait in a queue while another client writes, whose calls wait there too. */
  sharedDelayMs: 25,
  /** For how long such a write counts. */
  sharedMs: 5_000,
  /** The same delay without such writes. It bounds the wait of clients that only read. */
  loneDelayMs: 500,
  /** A write takes at most so many times its size of the quota, with the history and free space. */
  storedFactor: 3,
  /** It also takes this much for each key: revisions, a deadline, and the headers of rows. */
  storedKeyBytes: 200,
} as const;
