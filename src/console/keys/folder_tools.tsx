import { Download, History, Plus, Trash2, Upload } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { keysWith } from '../../browse/keys.ts';
import { isEditing } from '../connection.ts';
import { goTo, linkTo } from '../route.ts';
import { lazy } from '../ui/lazy.tsx';
import { type Folder, folderOf } from './folder.ts';

const exporter = () => import('./export_keys.ts');

const ImportFile = lazy(async () => (await import('./import_file.tsx')).ImportFile);

const NewKey = lazy(async () => (await import('./new_key.tsx')).NewKey);

const DeleteFolder = lazy(async () => (await import('./delete_folder.tsx')).DeleteFolder);

/** What can be done with a folder. */
export function FolderTools({ folder }: { readonly folder: Folder }) {
  const [dialog, setDialog] = useState<'new' | 'delete' | File | null>(null);
  const { prefix } = folder;
  const close = (): void => setDialog(null);
  return (
    <>
      <a class="button" title="History" href={linkTo('changes', { prefix })}>
        <History size={16} aria-label="History" />
      </a>
      <button
        type="button"
        title="Export"
        onClick={() => void exporter().then(({ exportKeys }) => exportKeys(keysWith(prefix)))}
      >
        <Download size={16} aria-label="Export" />
      </button>
      {isEditing.value && (
        <>
          <label class="button" title="Import">
            <Upload size={16} aria-label="Import" />
            <input
              type="file"
              class="hidden"
              onChange={({ currentTarget: input }) => {
                setDialog(input.files?.[0] ?? null);
                input.value = '';
              }}
            />
          </label>
          <button type="button" title="Delete folder" onClick={() => setDialog('delete')}>
            <Trash2 size={16} aria-label="Delete folder" />
          </button>
          <button type="button" class="primary" title="New key" onClick={() => setDialog('new')}>
            <Plus size={16} aria-label="New key" />
          </button>
        </>
      )}
      {dialog === 'new' && (
        <NewKey
          prefix={prefix}
          close={close}
          create={(key) => goTo('keys', { prefix: folderOf(key), key, edit: 1 })}
        />
      )}
      {dialog instanceof File && <ImportFile file={dialog} prefix={prefix} close={close} />}
      {dialog === 'delete' && <DeleteFolder folder={folder} close={close} />}
    </>
  );
}
