import { RESTORED_REVISION_MAX } from '../../shared/config/restore.ts';
import { encodeMeta, META_KEY, NO_CHAIN, readMeta } from './meta.ts';
import { ProposalDedup } from './proposal_dedup.ts';
import { resetSeal } from './seal.ts';
import { GuardedStore } from './store/guarded_store.ts';
import type { TableStore } from './store/table_store.ts';
import { raiseIndex } from './v2/event_history.ts';

/**
 * Turns an installed snapshot into the initial state of a new cluster, as etcd's restore does.
 * Keys, revisions, leases, users and alarms stay. The members, the proposers' sequence numbers and
 * the log position belong to the old cluster and are removed, and so are the session tokens, the
 * subscriptions of replicas and the cluster's version, which the new members decide.
 *
 * @param bumpRevision by how much to raise the revision. The new revision is marked as compacted,
 * so that a read or watch at a revision of the lost history fails instead of waiting.
 * @throws RangeError when the revision would become too large
 */
export function resetClusterIdentity(store: TableStore, bumpRevision = 0): void {
  const guarded = new GuardedStore(store);
  guarded.clear('member');
  guarded.clear('token');
  guarded.clear('version');
  guarded.clear('subscription');
  resetSeal(guarded);
  const meta = readMeta(guarded);
  const revision = meta.revision + bumpRevision;
  if (revision > RESTORED_REVISION_MAX) {
    throw new RangeError(
      `revision ${meta.revision} raised by ${bumpRevision} is above ${RESTORED_REVISION_MAX}`,
    );
  }
  const value = encodeMeta({
    ...meta,
    revision,
    compactRevision: bumpRevision > 0 ? revision : meta.compactRevision,
    appliedIndex: 0,
    appliedTerm: 0,
    confIndex: 0,
    chain: NO_CHAIN,
    origins: new ProposalDedup(),
  });
  guarded.put('meta', [{ key: META_KEY, value }]);
  if (bumpRevision > 0) raiseIndex(guarded, bumpRevision);
}
