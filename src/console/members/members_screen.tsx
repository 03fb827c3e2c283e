import { Archive, Download, Plus, RotateCw } from 'lucide-preact';
import { useState } from 'preact/hooks';
import type { messages } from '../../client/index.ts';
import { isEditing } from '../connection.ts';
import { Problem, ScreenHead } from '../ui/screen.tsx';
import { AddMember } from './add_member.tsx';
import {
  type ClusterView,
  describeQuorum,
  hasQuorum,
  type MemberView,
  titleOf,
} from './cluster_view.ts';
import { Compact, Disarm, Snapshot } from './maintenance_dialogs.tsx';
import { MemberCard } from './member_card.tsx';
import { Overview } from './overview.tsx';
import { Replicas } from './replica_card.tsx';
import { useCluster } from './use_cluster.ts';

/** The members of the cluster, how they are, and what can be done with them. */
export function Members() {
  const { view, problem, reload } = useCluster();
  return (
    <>
      <ScreenHead title="Members" about={view && describeQuorum(view.voters)}>
        <button type="button" title="Read again" onClick={reload}>
          <RotateCw size={16} aria-label="Read again" />
        </button>
        {view && isEditing.value && <Tools cluster={view} reload={reload} />}
      </ScreenHead>
      {problem !== null && <Problem text={problem} retry={reload} />}
      {view && <Health cluster={view} reload={reload} />}
      {view && <Overview cluster={view} />}
      <div class="cards">
        {view?.members.map((member) => (
          <MemberCard key={member.ID.toString()} member={member} cluster={view} reload={reload} />
        ))}
      </div>
      <Replicas replicas={view?.replicas ?? []} />
    </>
  );
}

interface Props {
  readonly cluster: ClusterView;
  readonly reload: () => void;
}

function Tools({ cluster, reload }: Props) {
  const [dialog, setDialog] = useState<'add' | 'compact' | 'snapshot' | null>(null);
  const close = (): void => setDialog(null);
  return (
    <>
      <button type="button" onClick={() => setDialog('compact')}>
        <Archive size={14} aria-hidden /> Compact
      </button>
      <button type="button" onClick={() => setDialog('snapshot')}>
        <Download size={14} aria-hidden /> Snapshot
      </button>
      <button type="button" class="primary" onClick={() => setDialog('add')}>
        <Plus size={14} aria-hidden /> Add member
      </button>
      {dialog === 'add' && <AddMember cluster={cluster} reload={reload} close={close} />}
      {dialog === 'compact' && <Compact close={close} />}
      {dialog === 'snapshot' && <Snapshot close={close} />}
    </>
  );
}

/** What is wrong with the cluster as a whole. */
function Health({ cluster, reload }: Props) {
  const { voters, leader, isComplete, members, backups } = cluster;
  const running = voters.count - voters.silent;
  return (
    <>
      {!hasQuorum(voters) && (
        <Problem
          text={`Nobody can write: ${running} of ${voters.count} voters respond, ${voters.needed} must.`}
        />
      )}
      {isComplete && leader === null && hasQuorum(voters) && (
        <Problem text="There is no leader. An election takes a few seconds." retry={reload} />
      )}
      {backups?.isHealthy === false && <Problem text={`Backups: ${backups.text}.`} />}
      {members.flatMap((member) =>
        member.alarms.map((alarm) => <Alarm member={member} alarm={alarm} reload={reload} />),
      )}
    </>
  );
}

interface AlarmProps {
  readonly member: MemberView;
  readonly alarm: messages.AlarmType;
  readonly reload: () => void;
}

function Alarm({ member, alarm, reload }: AlarmProps) {
  const [isAsking, setAsking] = useState(false);
  const name = titleOf(member);
  return (
    <div class="problem" role="alert">
      <p>
        {alarm === 'NOSPACE'
          ? `${name} has no space left: the cluster rejects new data.`
          : `${name} may have other data than the rest: the cluster rejects changes.`}
      </p>
      {isEditing.value && (
        <button type="button" onClick={() => setAsking(true)}>
          Disarm
        </button>
      )}
      {isAsking && (
        <Disarm
          alarm={{ memberID: member.ID, alarm }}
          name={name}
          reload={reload}
          close={() => setAsking(false)}
        />
      )}
    </div>
  );
}
