import { Clock3, File, Folder as FolderIcon } from 'lucide-preact';
import type { Entry } from '../../browse/folders.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import { goTo } from '../route.ts';
import { KeyName } from '../ui/key_name.tsx';
import { number } from '../ui/text.tsx';
import { VirtualList } from '../ui/virtual_list.tsx';
import type { Folder } from './folder.ts';
import { Preview } from './preview.tsx';

interface Props {
  readonly folder: Folder;
  readonly selected: Uint8Array | undefined;
}

/** The entries of a folder. Enter or a click opens one. */
export function EntryList({ folder, selected }: Props) {
  const { entries, prefix } = folder;
  return (
    <VirtualList
      count={entries.length}
      rowHeight={34}
      label="Keys and folders"
      subject={mapKey(prefix)}
      selected={selected === undefined ? -1 : folder.find(selected)}
      open={(index) => {
        const entry = entries[index];
        if (entry === undefined) return;
        if (entry.isFolder) goTo('keys', { prefix: entry.name });
        else goTo('keys', { prefix, key: entry.name });
      }}
      row={(index) => <Row entry={entries[index]} depth={prefix.length} />}
    />
  );
}

function Row({ entry, depth }: { readonly entry: Entry | undefined; readonly depth: number }) {
  if (entry === undefined) return null;
  const { name, isFolder, kv } = entry;
  const Icon = isFolder ? FolderIcon : File;
  return (
    <>
      <Icon size={15} aria-hidden class={isFolder ? 'icon folder-icon' : 'icon'} />
      <span class="name">
        <KeyName of={name} from={depth} />
      </span>
      {kv !== null && <Preview entry={entry} />}
      {kv !== null && kv.lease !== 0n && <Clock3 size={13} aria-label="expires" />}
      {kv !== null && (
        <span class="muted revision" title="The revision of the last change">
          rev {number(kv.modRevision)}
        </span>
      )}
    </>
  );
}
