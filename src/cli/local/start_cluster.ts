import { Console } from '../../node/common/console.ts';
import { countBuffersAsObjects } from '../../node/common/external_memory.ts';
import { planJoiningMember } from '../../node/supervisor/join_member.ts';
import { LocalCluster } from '../../node/supervisor/local_cluster.ts';
import { planCluster } from '../../node/supervisor/plan_cluster.ts';
import { planStandaloneMember } from '../../node/supervisor/standalone_member.ts';
import { recoverMember } from '../snapshot/recover_member.ts';
import type { JoinOptions } from './join_options.ts';
import type { MemberOptions } from './member_options.ts';
import { runUntilSignal } from './run_until_signal.ts';
import type { StartOptions } from './start_options.ts';

/** Runs the members of one data directory until a signal. @throws StartError */
export async function startCluster(
  options: StartOptions | JoinOptions | MemberOptions,
): Promise<void> {
  const console = new Console(options.logLevel);
  for (const note of options.notes) console.warning(note);
  countBuffersAsObjects();
  const open = () =>
    LocalCluster.open(options, console, async (directory, lock, tls) => {
      if ('size' in options) return planCluster(options, directory, console);
      if ('join' in options) return planJoiningMember(options, directory, console, tls);
      const plan = await planStandaloneMember(options, directory);
      const { name, peerUrl: url, forceNewCluster } = options;
      const member = { cluster: plan.clusterName, self: { name, url }, forceNewCluster };
      await recoverMember({ ...member, directory, lock, console });
      return plan;
    });
  await runUntilSignal(open, console);
}
