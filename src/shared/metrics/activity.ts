/**
 * What keeps a member awake, by the label `reason` of edgetcd_awake_reasons:
 *
 * - write, read, keepalive, login: it served such requests within the idle time
 * - stream: open streams over HTTP, and calls that wait
 * - member_behind: the leader must bring other members up to date
 * - never_sleeps: EDGETCD_QUIESCE_AFTER is 0
 * - watcher, replica, federation: why a follower does not rest
 */
export type AwakeReason =
  | 'write'
  | 'read'
  | 'keepalive'
  | 'login'
  | 'stream'
  | 'member_behind'
  | 'never_sleeps'
  | 'watcher'
  | 'replica'
  | 'federation';

/** Whether a member is awake, so that the platform bills its time, and why. */
export interface Activity {
  readonly isAwake: boolean;
  /** The number of each; 1 for those that have none. */
  readonly reasons: Readonly<Partial<Record<AwakeReason, number>>>;
  /** When the object of a sleeping member has a task, in milliseconds since 1970; null: never. */
  readonly wakesAtMs?: number | null;
}

export const ASLEEP: Activity = { isAwake: false, reasons: {} };
