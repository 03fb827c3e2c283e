import { useState } from 'preact/hooks';
import type { Etcd, NamedCluster } from '../client/index.ts';
import { sizeText } from '../shared/lib/size_text.ts';
import { dollars } from './cost/causes.ts';
import { Dialog } from './ui/dialog.tsx';
import { Problem } from './ui/screen.tsx';
import { useData } from './ui/use_data.ts';

/** A user types the beginning of a name rather than read a longer list. */
const SHOWN_MAX = 50;

/** The clusters of the deployment, with their size and cost. */
export function ClusterList({ close }: { readonly close: () => void }) {
  const [prefix, setPrefix] = useState('');
  const { value, problem } = useData((etcd) => clustersOf(etcd, prefix), [prefix]);
  return (
    <Dialog title="Clusters of this deployment" close={close}>
      <input
        type="search"
        placeholder="Beginning of the name"
        aria-label="Beginning of the name"
        onInput={({ currentTarget }) => setPrefix(currentTarget.value)}
      />
      {problem !== null && <Problem text={problem} />}
      <ul class="choice">
        <li>
          <a href={urlOf(null)}>default cluster</a>
        </li>
        {value?.map(({ name, bytes, monthDollars }) => (
          <li>
            <a href={urlOf(name)}>
              <span>{name}</span>
              <span class="muted">
                {sizeText(bytes)} · {dollars(monthDollars)} this month
              </span>
            </a>
          </li>
        ))}
      </ul>
      {value?.length === SHOWN_MAX && <p class="muted">There are more. Type their beginning.</p>}
      <div class="buttons">
        <button type="button" onClick={close}>
          Close
        </button>
      </div>
    </Dialog>
  );
}

async function clustersOf(etcd: Etcd, prefix: string): Promise<NamedCluster[]> {
  const clusters: NamedCluster[] = [];
  for await (const cluster of etcd.clusters.list({ prefix })) {
    if (clusters.push(cluster) === SHOWN_MAX) break;
  }
  return clusters;
}

/** The page of another cluster. A cluster is its own world, so the page starts again. */
function urlOf(name: string | null): string {
  return name === null ? location.pathname : `?cluster=${encodeURIComponent(name)}`;
}
