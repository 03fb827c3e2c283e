import { useState } from 'preact/hooks';
import { LOCATIONS } from '../../shared/api/placement/location.ts';
import { ActionDialog, textIn } from '../ui/action_dialog.tsx';
import { Dialog } from '../ui/dialog.tsx';
import { type ClusterView, describeQuorum, quorumOf } from './cluster_view.ts';
import { kindOf, nextName, objectUrl, startVariables } from './new_member.ts';

interface Props {
  readonly cluster: ClusterView;
  readonly reload: () => void;
  readonly close: () => void;
}

interface Added {
  readonly name: string;
  readonly url: string;
  readonly isLearner: boolean;
}

/** Adds a member, and then says what else it needs. */
export function AddMember({ cluster, reload, close }: Props) {
  const [added, setAdded] = useState<Added | null>(null);
  const [isLearner, setLearner] = useState(true);
  const kind = kindOf(cluster.members);
  if (added !== null) return <NextSteps cluster={cluster} added={added} close={close} />;
  const { count, silent } = quorumOf(cluster.members);
  const after = { count: count + 1, needed: Math.floor((count + 1) / 2) + 1, silent };
  return (
    <ActionDialog
      title="Add a member"
      action="Add"
      run={async (etcd, fields) => {
        const text = (field: string): string => textIn(fields, field).trim();
        const name = text('name');
        const url = kind === 'objects' ? objectUrl(name, text('location')) : text('url');
        await etcd.cluster.memberAdd([url], { isLearner });
        reload();
        setAdded({ name, url, isLearner });
        return null;
      }}
      close={close}
    >
      <label>
        Name
        <input name="name" class="code" value={nextName(cluster.members)} required autofocus />
      </label>
      {kind === 'objects' ? <Location /> : <PeerUrl />}
      <label class="inline">
        <input
          type="checkbox"
          checked={isLearner}
          onChange={(event) => setLearner(event.currentTarget.checked)}
        />{' '}
        As a learner first
      </label>
      {isLearner ? (
        <p class="muted">It copies the data without a vote, so it cannot endanger the quorum.</p>
      ) : (
        <p class="error">
          It counts before it runs: then there are {describeQuorum(after)}. If it never starts, the
          cluster bears fewer failures.
        </p>
      )}
    </ActionDialog>
  );
}

function Location() {
  return (
    <label>
      Location
      <select name="location">
        <option value="">near its first request</option>
        {LOCATIONS.map((location) => (
          <option value={location}>{location}</option>
        ))}
      </select>
    </label>
  );
}

function PeerUrl() {
  return (
    <label>
      Peer URL
      <input name="url" class="code" placeholder="http://10.0.0.4:2380" required />
    </label>
  );
}

interface StepsProps {
  readonly cluster: ClusterView;
  readonly added: Added;
  readonly close: () => void;
}

function NextSteps({ cluster, added, close }: StepsProps) {
  const isObject = kindOf(cluster.members) === 'objects';
  const others = cluster.members.filter(({ peerURLs }) => !peerURLs.includes(added.url));
  return (
    <Dialog title={`${added.name} is added`} close={close}>
      {isObject ? (
        <p>There is nothing to deploy: the platform creates it, and it copies the data.</p>
      ) : (
        <>
          <p>
            Now start it with an empty data directory, the same <code>PEER_SECRET</code> as the
            others, and these variables:
          </p>
          <pre class="variables">{startVariables(others, added)}</pre>
        </>
      )}
      {added.isLearner && <p>Promote it here once it has caught up, so that it gets a vote.</p>}
      <div class="buttons">
        <button type="button" class="primary" onClick={close}>
          Close
        </button>
      </div>
    </Dialog>
  );
}
