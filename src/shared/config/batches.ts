const KiB = 1024;

/** Calls that share one call to a member: see api/call.ts. */
export const batchLimits = {
  /** The call itself then costs each request under 2 %. */
  callsMax: 64,
  /** A larger request gains little from a batch. */
  bodyCharsMax: 4 * KiB,
  /**
   * A Worker request that is short of connections batches larger ones too, until they reach this
   * sum. Five such batches fit the writes that may wait at a tenant's member.
   */
  sumCharsMax: 256 * KiB,
  /** Calls that follow each other so closely may be of one request, whatever the gateway knows. */
  burstGapMs: 2,
  /**
   * So many calls of such a burst may go alone. That leaves connections for two batches, a probe
   * and another member. At a lone member the rest of the burst needs only one.
   */
  burstCalls: 2,
  loneBurstCalls: 5,
  /**
   * The values that the transactions and writes of a batch ask for. The member returns further
   * calls unserved. Six such replies take about the memory of one large response.
   */
  valueBytesMax: 2_048 * KiB,
  /** A call that asks for no more is never returned. A batch of those adds half to the reply. */
  smallValueBytes: 16 * KiB,
  /** Each key counts as so large, which bounds the lookups for a batch. */
  valueBytesMin: 2 * KiB,
  /** So many of those calls share a batch if the member cannot look up the size of their values. */
  valueCallsMax: 2,
  /** The responses of one batch. The gateway fetches further ones by tickets. */
  replyCharsMax: 1_024 * KiB,
  /** The same for those transactions and writes, whose values may be larger than expected. */
  valueCharsMax: 8_192 * KiB,
  /** The responses that wait for tickets. A read beyond comes again, and waits for memory. */
  keptCharsMax: 8_192 * KiB,
  /** From so many concurrent calls on, a batch waits for more. Fewer gain too little from that. */
  busyCalls: 8,
  /** The longest wait for more calls. Half of it gave half of the gain at 64 connections. */
  gatherMs: 5,
  /** After such a pause between two calls, the next batch does not wait. */
  pauseMs: 50,
  /** How long finished calls wait for the others, such as a write under a read lease. */
  lateMs: 20,
  /** They wait that long once more for so many open writes: about the tickets of one round trip. */
  lateWrites: 4,
  /** How long a member keeps the reply to a late call. Many may wait for a connection. */
  ticketMs: 15_000,
  /** The request that has sent a batch shows at this interval that it still runs. */
  beatMs: 50,
  /** After so long without a beat, a call assumes that the platform has ended that request. */
  checkMs: 1_000,
  /** A member ends a call after seven seconds by default, and the platform a request after 30. */
  lostMs: 30_000,
  /** After this time the gateway tries again whether the members know batches. */
  unsupportedMs: 60_000,
} as const;
