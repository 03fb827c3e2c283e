const KiB = 1024;

/** Calls that share one call to a member: see api/call.ts. */
export const batchLimits = {
  /** The call itself then costs each request under 2 %. */
  callsMax: 64,
  /** A larger request gains little from a batch. */
  bodyCharsMax: 4 * KiB,
  /** The responses of one batch. Further reads come alone, and wait for memory as usual. */
  replyCharsMax: 1_024 * KiB,
  /** From so many concurrent calls on, a batch waits for more. Fewer gain too little from that. */
  busyCalls: 8,
  /** The longest wait for more calls. Half of it gave half of the gain at 64 connections. */
  gatherMs: 5,
  /** After such a pause between two calls, the next batch does not wait. */
  pauseMs: 50,
  /** How long finished calls wait for the others, such as a write under a read lease. */
  lateMs: 20,
  /** How long a member keeps the reply to a late write: many round trips around the world. */
  ticketMs: 5_000,
  /** Then a call assumes that the platform has ended the request that sends its batch. */
  checkMs: 1_000,
  /** A member ends a call after seven seconds by default, and the platform a request after 30. */
  lostMs: 30_000,
  /** After this time the gateway tries again whether the members know batches. */
  unsupportedMs: 60_000,
} as const;
