import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { Revision } from '../../state/mvcc/key_version.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

/** The most that a compaction could free, as far as the member has read history. */
interface Tally {
  /** A restore begins a new cluster, and with it a new tally. So does a compaction. */
  readonly clusterId: string;
  readonly compactRevision: number;
  readonly next: Revision;
  readonly bytes: number;
}

/** Whether dropping all history might free enough. @throws EtcdError */
export async function mayFree(
  environment: MemberEnvironment,
  node: Node,
  missingBytes: () => number,
): Promise<boolean> {
  for (;;) {
    const verdict = node.guard(() => weighHistory(environment, node, missingBytes()));
    if (verdict === null) throw EtcdError.of('stopped');
    if (verdict !== 'unknown') return verdict;
    await new Promise<void>((resolve) => environment.nextSlice(resolve));
  }
}

/**
 * One slice of {@link mayFree}. It reads history only until it has found that much, and saves its
 * progress, so that the next question does not read it again.
 */
export function weighHistory(environment: MemberEnvironment, node: Node, missingBytes: number) {
  const tally = savedTally(environment, node);
  if (tally.bytes >= missingBytes) return true;
  const { bytes, next, isLast } = node.machine.sizes.reclaimable(tally.next);
  const sum: Tally = { ...tally, next, bytes: tally.bytes + bytes };
  if (!isLast) environment.disk.saveValue('reclaimable', utf8(JSON.stringify(sum)));
  return sum.bytes >= missingBytes || (!isLast && 'unknown');
}

function savedTally({ disk, identity: { clusterId } }: MemberEnvironment, node: Node): Tally {
  const { compactRevision } = node.machine;
  const row = disk.loadValue('reclaimable');
  const saved: Tally | null = row && JSON.parse(textOf(row));
  if (saved?.clusterId === clusterId && saved.compactRevision === compactRevision) return saved;
  const next = { revision: Math.max(1, compactRevision), sub: 0 };
  return { clusterId, compactRevision, next, bytes: limits.reclaimSlackBytes };
}
