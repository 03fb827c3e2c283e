import type { MemberId, Message } from '../../src/server/raft/message.ts';
import type { PersistBatch } from '../../src/server/raft/ready.ts';
import type { ApplyResult } from '../../src/server/state/apply_result.ts';
import type { DiskChange, DiskImage } from './disk_image.ts';
import type { Instance } from './instance.ts';

/** The events of a run, for the checkers. Every method may throw a Violation. */
export interface Observer {
  /** An instance was built from the rows in its image and has not run yet. */
  started(instance: Instance): void;
  /** The instance has finished one event. */
  stepped(instance: Instance): void;
  /**
   * The instance is killed in the middle of a step. The messages that it has sent may depend on
   * entries that it has committed.
   */
  dying(instance: Instance): void;
  /** The instance is about to write the batch to its live image. */
  writing(instance: Instance, batch: PersistBatch): void;
  /** The changes have become part of the member's durable image. */
  durable(id: MemberId, image: DiskImage, changes: readonly DiskChange[]): void;
  /** The messages leave the instance. */
  sending(instance: Instance, messages: readonly Message[]): void;
  /** The instance receives the messages. */
  receiving(instance: Instance, messages: readonly Message[]): void;
  /** The instance's state machine has applied a command. */
  applied(instance: Instance, result: ApplyResult): void;
}
