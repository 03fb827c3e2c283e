import { Pencil } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { sizeText } from '../../shared/lib/size_text.ts';
import { isEditing } from '../connection.ts';
import { Fact } from '../ui/fact.tsx';
import { counted, Text } from '../ui/text.tsx';
import { type ClusterView, type MemberView, titleOf } from './cluster_view.ts';
import { MoveLeader, Promote, Remove, Update } from './member_dialogs.tsx';

interface Props {
  readonly member: MemberView;
  readonly cluster: ClusterView;
  readonly reload: () => void;
}

export function MemberCard(props: Props) {
  const { member } = props;
  const { status, place, peerURLs } = member;
  const id = member.ID.toString(16);
  return (
    <article class="card member" aria-label={titleOf(member)}>
      <header>
        <h2 title={`Id ${id}`}>
          <Text text={titleOf(member)} />
        </h2>
        <Badges member={member} />
      </header>
      {status === 'silent' && member.name !== '' && <p class="error">It does not respond.</p>}
      {member.name === '' && <p>It was added, and has not started yet.</p>}
      {status === 'hidden' && (
        <p class="muted">This server tells only its own status. Open the page at this member.</p>
      )}
      <dl class="facts">
        {typeof status === 'object' && status !== null && (
          <>
            <Fact name="Log">{lagText(member.lag)}</Fact>
            <Fact name="Database">{sizeText(status.dbSize)}</Fact>
            <Fact name="In use">{sizeText(status.dbSizeInUse)}</Fact>
            <Fact name="Version">
              <Text text={status.version} />
            </Fact>
          </>
        )}
        {place !== null && (
          <Fact name="Place">
            <Text text={place} />
          </Fact>
        )}
        <Fact name="Peer URL">
          <Text text={peerURLs.join(', ')} />
        </Fact>
      </dl>
      {isEditing.value && <Actions {...props} />}
    </article>
  );
}

function Badges({ member: { isLeader, isLearner, name, status, alarms } }: Pick<Props, 'member'>) {
  const role = isLeader ? 'leader' : isLearner ? 'learner' : 'voter';
  return (
    <span class="badges">
      {name === '' && <span class="badge warn">new</span>}
      {name !== '' && status === 'silent' && <span class="badge danger">down</span>}
      {alarms.map((alarm) => (
        <span class="badge danger">{alarm}</span>
      ))}
      <span class={isLeader ? 'badge ok' : 'badge'}>{role}</span>
    </span>
  );
}

function lagText(lag: number | null): string {
  if (lag === null) return 'unknown';
  return lag === 0 ? 'up to date' : `${counted(lag, 'entry', 'entries')} behind`;
}

/** What can be done with the member. */
function Actions(props: Props) {
  const [dialog, setDialog] = useState<'lead' | 'promote' | 'update' | 'remove' | null>(null);
  const { isLeader, isLearner } = props.member;
  const dialogProps = { ...props, close: () => setDialog(null) };
  return (
    <div class="buttons">
      {!isLeader && !isLearner && (
        <button type="button" onClick={() => setDialog('lead')}>
          Make leader
        </button>
      )}
      {isLearner && (
        <button type="button" onClick={() => setDialog('promote')}>
          Promote
        </button>
      )}
      <button type="button" title="Change the peer URL" onClick={() => setDialog('update')}>
        <Pencil size={14} aria-label="Change the peer URL" />
      </button>
      <button type="button" class="danger" onClick={() => setDialog('remove')}>
        Remove
      </button>
      {dialog === 'lead' && <MoveLeader {...dialogProps} />}
      {dialog === 'promote' && <Promote {...dialogProps} />}
      {dialog === 'update' && <Update {...dialogProps} />}
      {dialog === 'remove' && <Remove {...dialogProps} />}
    </div>
  );
}
