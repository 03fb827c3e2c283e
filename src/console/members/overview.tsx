import { sizeText } from '../../shared/lib/size_text.ts';
import { Fact } from '../ui/fact.tsx';
import { number, Text } from '../ui/text.tsx';
import { type ClusterView, titleOf } from './cluster_view.ts';

/** The cluster as a whole: its leader, and how much of its quota the fullest member uses. */
export function Overview({ cluster }: { readonly cluster: ClusterView }) {
  const { members, leader, deployed, quotaBytes: quota = 0 } = cluster;
  const [fullest] = members
    .flatMap(({ status }) => (typeof status === 'object' && status !== null ? [status] : []))
    .sort((a, b) => b.dbSizeInUse - a.dbSizeInUse);
  if (fullest === undefined) return null;
  const { dbSizeInUse: used, raftTerm, header } = fullest;
  return (
    <section class="card overview" aria-label="Cluster">
      <dl class="facts">
        <Fact name="Led by">{leader === null ? 'no member' : <Text text={titleOf(leader)} />}</Fact>
        <Fact name="Term">{number(raftTerm)}</Fact>
        <Fact name="Revision">{number(header?.revision ?? 0)}</Fact>
        {quota > 0 && (
          <Fact name="Quota">
            {sizeText(used)} of {sizeText(quota)} used
          </Fact>
        )}
        {cluster.backups?.isHealthy && <Fact name="Backups">{cluster.backups.text}</Fact>}
        {deployed && <Fact name="Release">edgetcd {deployed.releases.join(' and ')}</Fact>}
        {deployed?.level && <Fact name="Feature level">{deployed.level}</Fact>}
      </dl>
      {quota > 0 && (
        <>
          <meter aria-label="Used quota" value={used} max={quota} high={0.8 * quota} optimum={0} />
          <p class="muted">At its quota, the cluster rejects new data. A compaction makes room.</p>
        </>
      )}
    </section>
  );
}
