import type { CallContext, CallReply } from './call.ts';

/**
 * Several calls in one call to a member, because a call to an object costs more than a get or a put,
 * in time and in money. A member of an earlier release does not know these paths, and does nothing.
 */

/** The calls are in `batch` of the context, and their results in `results` of the reply. */
export const BATCH_PATH = 'batch';
/** Waits for the reply to a late write. The body is its ticket. */
export const LATE_PATH = 'batch/late';

export type BatchedCall = readonly [path: string, body: string, context: CallContext];

/** A write that goes on after the reply to its batch. Only this member knows the ticket. */
export interface LateWrite {
  readonly member: string;
  readonly ticket: string;
}

/** Null: a read was too slow or too large for the batch, and the gateway must send it alone. */
export type BatchResult = CallReply | LateWrite | null;
