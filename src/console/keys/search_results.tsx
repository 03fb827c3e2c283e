import { SearchX } from 'lucide-preact';
import { useEffect, useState } from 'preact/hooks';
import { equalBytes } from '../../shared/lib/bytes.ts';
import { client } from '../connection.ts';
import { goTo } from '../route.ts';
import { KeyName } from '../ui/key_name.tsx';
import { Empty, Problem } from '../ui/screen.tsx';
import { counted } from '../ui/text.tsx';
import { VirtualList } from '../ui/virtual_list.tsx';
import { Search } from './search.ts';

interface Props {
  readonly text: string;
  readonly prefix: Uint8Array;
  readonly selected: Uint8Array | undefined;
}

/** The keys below a folder that have a text in their name or value. */
export function SearchResults({ text, prefix, selected }: Props) {
  const [search, setSearch] = useState(() => new Search(text));
  const etcd = client.value;
  useEffect(() => {
    // What was found stays after a pause. A search that lost its connection begins again.
    if (etcd === null || search.isComplete) return undefined;
    const next = new Search(text);
    setSearch(next);
    void next.run(etcd, prefix);
    return () => next.stop();
  }, [etcd]);
  void search.version.value;
  const { found, keysRead, isRunning, isFull, problem } = search;
  return (
    <>
      {problem !== null && <Problem text={problem} />}
      {!isRunning && found.length === 0 && <Empty icon={SearchX} title="Nothing found" />}
      <VirtualList
        count={found.length}
        rowHeight={34}
        label="Found keys"
        selected={selected ? found.findIndex((key) => equalBytes(key, selected)) : -1}
        open={(index) => {
          const key = found[index];
          if (key !== undefined) goTo('keys', { prefix, search: text, key });
        }}
        row={(index) => (
          <span class="name">
            <KeyName of={found[index] ?? prefix} from={prefix.length} />
          </span>
        )}
      />
      <p class="list-foot muted" role="status">
        {counted(found.length, 'key')} found, {counted(keysRead, 'key')} read
        {isFull && '. A longer text finds fewer'}{' '}
        {isRunning && (
          <button type="button" class="link" onClick={() => search.stop()}>
            Stop
          </button>
        )}
      </p>
    </>
  );
}
