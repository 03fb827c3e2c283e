import { FolderOpen, Search as SearchIcon } from 'lucide-preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { hasClass } from '../../shared/api/errors/classify.ts';
import { EMPTY_BYTES, mapKey } from '../../shared/lib/bytes.ts';
import { isEditing } from '../connection.ts';
import { goTo, route, textParam } from '../route.ts';
import { Breadcrumb } from '../ui/breadcrumb.tsx';
import { lazy } from '../ui/lazy.tsx';
import { ReadableFolders } from '../ui/readable_folders.tsx';
import { Empty, Problem } from '../ui/screen.tsx';
import { counted } from '../ui/text.tsx';
import { useReading } from '../ui/use_data.ts';
import { EntryList } from './entry_list.tsx';
import { Folder, folderOf } from './folder.ts';
import { FolderTools } from './folder_tools.tsx';
import { KeyPane } from './key_pane.tsx';

const SearchResults = lazy(async () => (await import('./search_results.tsx')).SearchResults);
const TablePane = lazy(async () => (await import('../table/table_pane.tsx')).TablePane);

/** Folders and keys on the left. On the right is the selected key, or else the folder's table. */
export function Keys() {
  const { key, prefix = folderOf(key ?? EMPTY_BYTES) } = route.value.params;
  const folder = useFolder(prefix);
  const search = textParam('search') ?? '';
  // A link to a key does not load the table.
  const hasTable = useRef(false);
  hasTable.current ||= key === undefined;
  return (
    <div class={key !== undefined ? 'keys with-key' : search ? 'keys' : 'keys with-table'}>
      <section class="folder" aria-label="Folder">
        <div class="folder-head">
          <Breadcrumb prefix={prefix} />
          <FolderTools folder={folder} />
        </div>
        <SearchField key={mapKey(prefix)} text={search} prefix={prefix} />
        {search === '' ? (
          <FolderContent folder={folder} selected={key} />
        ) : (
          <SearchResults
            key={`${search} ${mapKey(prefix)}`}
            text={search}
            prefix={prefix}
            selected={key}
          />
        )}
      </section>
      {hasTable.current && <TablePane prefix={prefix} isHidden={key !== undefined} />}
      {key !== undefined && <KeyPane key={mapKey(key)} name={key} />}
    </div>
  );
}

interface SearchFieldProps {
  /** What is searched for now. */
  readonly text: string;
  readonly prefix: Uint8Array;
}

/** Searches when the user presses Enter, because a search reads every key below the folder. */
function SearchField({ text, prefix }: SearchFieldProps) {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (input.current !== null) input.current.value = text;
  }, [text]);
  // The URL has the text, so the way back from a found key leads to the other ones.
  const search = (next: string): void => {
    if (next !== text) goTo('keys', { prefix, search: next || undefined });
  };
  return (
    <search>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          search(input.current?.value.trim() ?? '');
        }}
      >
        <SearchIcon size={15} aria-hidden />
        <input
          ref={input}
          type="search"
          placeholder="Search names, values"
          aria-label="Search names and values below"
          onInput={({ currentTarget }) => currentTarget.value === '' && search('')}
        />
      </form>
    </search>
  );
}

interface ContentProps {
  readonly folder: Folder;
  readonly selected: Uint8Array | undefined;
}

function FolderContent({ folder, selected }: ContentProps) {
  void folder.version.value;
  const { entries, problem, keyCount, isComplete, isCut } = folder;
  if (problem !== null && entries.length === 0) {
    const isDenied = hasClass(problem, 'denied');
    return isDenied ? (
      <ReadableFolders problem={problem} />
    ) : (
      <Problem text={problem} retry={() => folder.retry()} />
    );
  }
  if (isComplete && entries.length === 0) {
    return (
      <Empty icon={FolderOpen} title="No keys here">
        <p class="muted">
          {isEditing.value ? 'Add the first one with +' : 'Switch on Editing to add one.'}
        </p>
      </Empty>
    );
  }
  return (
    <>
      {problem !== null && <Problem text={problem} retry={() => folder.retry()} />}
      <EntryList folder={folder} selected={selected} />
      <p class="list-foot muted" role="status">
        {entries.length === 0 ? 'Reading…' : counted(entries.length, 'entry', 'entries')}
        {entries.length > 0 && !isComplete && ' read'}
        {keyCount !== null && `, ${counted(keyCount, 'key')} in all`}{' '}
        {(isCut || (isComplete && keyCount === null)) && (
          <button type="button" class="link" onClick={() => folder.readMore()}>
            {isCut ? 'Read more' : 'Count all keys'}
          </button>
        )}
      </p>
    </>
  );
}

/** The folder, which follows its changes while the page is used. */
function useFolder(prefix: Uint8Array): Folder {
  const name = mapKey(prefix);
  const folder = useMemo(() => new Folder(prefix), [name]);
  useReading((etcd, signal) => void folder.follow(etcd, signal), [folder, folder.round.value]);
  return folder;
}
