import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import type { CompactionTask } from './compaction_task.ts';
import { compactAsMember } from './own_commands.ts';

/**
 * Drops the oldest history until there is room, or no history is left. The size of a revision is
 * unknown before its rows are gone, so each pass that frees too little is followed by a bolder one.
 * @throws EtcdError
 */
export async function reclaimSpace(
  environment: MemberEnvironment,
  node: Node,
  rows: CompactionTask,
  hasRoom: () => boolean,
): Promise<void> {
  const { electionTimeoutMs, keepsHistory } = environment.config;
  // A member that lags has missed deletions, or a compaction that has made room already.
  await new Promise<void>((resolve, reject) =>
    node.barrier(requestTimeoutMs(electionTimeoutMs), (error) =>
      error ? reject(error) : resolve(),
    ),
  );
  const { revision } = node.machine;
  for (let pass = 0; !hasRoom(); pass++) {
    // Unflushed changes count with their size in memory, which is larger.
    node.guard(() => node.machine.flush());
    await rows.run();
    const count = revision - Math.max(1, node.machine.compactRevision);
    if (hasRoom() || keepsHistory || count <= 0) return;
    const target = revision - Math.floor((count * limits.reclaimKeptShare) / 2 ** pass);
    await compactAsMember(environment, node, target);
    environment.log('info', `compacted revision ${target} to make room`);
  }
}
