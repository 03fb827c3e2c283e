import { Boxes, ChevronDown } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { clusterName } from './connection.ts';
import { lazy } from './ui/lazy.tsx';

const ClusterList = lazy(async () => (await import('./cluster_list.tsx')).ClusterList);

/** The named cluster of `edgetcd console --cluster`, which reaches no other one. */
const givenName = new URLSearchParams(location.search).get('name');

/** Shows which cluster of the deployment the page is for, and leads to the others. */
export function ClusterChooser() {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button
        type="button"
        class="quiet chooser"
        title={givenName === null ? 'Choose a cluster' : 'The cluster of edgetcd console --cluster'}
        aria-haspopup="dialog"
        disabled={givenName !== null}
        onClick={() => setOpen(true)}
      >
        <Boxes size={15} aria-hidden />
        <span>{clusterName.value ?? givenName ?? 'default cluster'}</span>
        {givenName === null && <ChevronDown size={14} aria-hidden />}
      </button>
      {isOpen && <ClusterList close={() => setOpen(false)} />}
    </>
  );
}
