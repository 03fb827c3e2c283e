/** The limits of `edgetcd/records`. They are single constants, so that its bundle has no others. */

/** The default of edgetcd and etcd for the operations of a transaction. */
export const KEYS_MAX = 128;
/** Their default for a request. */
export const WRITE_BYTES_MAX = 1.5 * 1024 * 1024;
/** A change moves two keys for each index, and must fit into a transaction beside others. */
export const INDEXES_MAX = 32;
/** The index keys of a record, with those of its tags. A change of all leaves room for 7 keys. */
export const ENTRIES_MAX = 60;
/** As for a key of Workers KV. Each index key repeats the id. */
export const ID_BYTES_MAX = 512;
/** A request can compare and delete KEYS_MAX keys of this size, so each record can be deleted. */
export const INDEX_KEY_BYTES_MAX = 2_048;
/** As for `getAll().page()`. */
export const PAGE_RECORDS = 100;
/**
 * A step of `reindex` writes, and then checks what writers have changed meanwhile. A round takes up
 * to three calls, and a request may make 32 through a service binding.
 */
export const REINDEX_ROUNDS = 3;
/**
 * The records of a step of `updateMany` or `deleteMany`. The Worker parses each several times, and
 * a request of the Free plan has 10 ms of CPU time.
 */
export const STEP_BYTES = 128 * 1024;
/** The default: with a validator, such a step computes about as long as a page of a list. */
export const STEP_RECORDS = 32;
/**
 * The tries by which a write finds the fields that its validator ignores. Each validates the whole
 * record. A field that the validator renames takes about two, and all others share one.
 */
export const PROBES_MAX = 256;
