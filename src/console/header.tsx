import { LogOut, Radio, Unplug } from 'lucide-preact';
import { ClusterChooser } from './cluster_chooser.tsx';
import { identity, isEditing, logOut, target } from './connection.ts';
import { isReachable } from './reach.ts';

export function Header() {
  return (
    <header class="bar">
      <a class="brand" href="#/keys">
        <img src="icon.svg" alt="" width="22" height="22" />
        <span>edgetcd</span>
      </a>
      <ClusterChooser />
      <span class="target" title={target.value.title}>
        {target.value.title.replace(/^https?:\/\//, '')}
      </span>
      <Liveness />
      <label class="switch">
        <input
          type="checkbox"
          role="switch"
          aria-checked={isEditing.value}
          checked={isEditing.value}
          onChange={(event) => {
            isEditing.value = event.currentTarget.checked;
          }}
        />
        <span>Allow editing</span>
      </label>
      {identity.value !== null && (
        <button type="button" class="quiet" onClick={logOut} title="Log out">
          <span>{identity.value.user}</span>
          <LogOut size={14} aria-hidden />
        </button>
      )}
    </header>
  );
}

function Liveness() {
  if (!isReachable.value) {
    return (
      <span class="unreachable" role="status" title="The page shows what it has read before">
        <Unplug size={14} aria-hidden />
        <span>No connection</span>
      </span>
    );
  }
  return (
    <span class="live" title="Changes appear by themselves. The cluster can sleep meanwhile.">
      <Radio size={14} aria-hidden />
      <span>Live</span>
    </span>
  );
}
