/** `GET /version?clocks=true` states the clocks on which read leases rest, for `edgetcd doctor`. */
export const CLOCKS_QUERY = 'clocks=true';
export const CLOCKS_HEADER = 'X-Edgetcd-Clocks';

/** Readings in milliseconds, each from an origin of its own. */
export interface Clocks {
  /** Of the gateway's isolate, whose cache holds read leases. */
  readonly gateway?: number;
  /** Of the member's object. Null: a timer may hold it back, so the member would not use it. */
  readonly object: number | null;
  /** Of the member's database, by which a write waits as well. */
  readonly database: number;
  /** How far the object's `Date.now()` is behind that. The `doctor` of 0.4.0 reports it. */
  readonly lagMs?: number;
}
