import type { MemberDisk } from '../storage/member_disk.ts';
import type { PeerSender } from '../transport/peer_sender.ts';

export type { LoadedLog, MemberDisk } from '../storage/member_disk.ts';
export type { PeerSender, SnapshotSource } from '../transport/peer_sender.ts';

/** What a member needs from its platform: the Durable Object, or the simulator in test/sim. */
export interface NodeEnvironment {
  readonly disk: MemberDisk;
  readonly links: PeerSender;
  /** Milliseconds that never decrease within an instance. */
  nowMs(): number;
  /** Milliseconds since 1970, for the timestamps in entries. */
  wallClockMs(): number;
  /** Calls node.tick() at that time (of nowMs), instead of at the one set before; null: never. */
  setAlarm(atMs: number | null): void;
  /** Calls back at the end of the current event, before any other event. */
  soon(callback: () => void): void;
  /** Calls back in a separate event, after those that have already arrived. */
  defer(callback: () => void): void;
  /** See MemberEnvironment. */
  nextSlice(callback: () => void): void;
  log(level: 'debug' | 'info' | 'warn' | 'error', message: string): void;
  /**
   * The member cannot continue, because an invariant or a write has failed: the platform stops it,
   * and restarts it from its rows where that can help.
   */
  fatal(error: Error): void;
}
