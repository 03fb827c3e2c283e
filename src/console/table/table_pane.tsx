import { FolderOpen, SearchX, Table2 } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { followTable } from '../../browse/collections/live_table.ts';
import type { TablePage, TableQuery } from '../../browse/collections/table_page.ts';
import { hasClass } from '../../shared/api/errors/classify.ts';
import { problemOf } from '../connection.ts';
import { linkTo, route, textParam } from '../route.ts';
import { KeyName } from '../ui/key_name.tsx';
import { Empty, Problem } from '../ui/screen.tsx';
import { counted } from '../ui/text.tsx';
import { useReading } from '../ui/use_data.ts';
import { Grid } from './grid.tsx';
import { IndexTools } from './index_tools.tsx';
import { Pager } from './pager.tsx';

interface Props {
  readonly prefix: Uint8Array;
  /** While a key is open, the table reads nothing, but keeps its place for the user's return. */
  readonly isHidden: boolean;
}

/** The keys of a folder, or the records of a collection, a page at a time. */
export function TablePane({ prefix, isHidden }: Props) {
  const query = {
    prefix,
    index: textParam('index') || undefined,
    equal: textParam('equal'),
    reverse: textParam('order') === 'desc',
    from: route.value.params['from'],
  };
  const { shown, isLoading, problem, retry } = useTable(query, isHidden);
  const page = shown?.page;
  if (!page || !(page.collection || page.rows.length > 0 || page.next || query.from)) {
    return (
      <section class="table-pane nothing" aria-label="Table" hidden={isHidden}>
        <h1 class="hidden">Keys</h1>
        {/* The list beside the table says which folders the user may read. */}
        {problem !== null && !hasClass(problem, 'denied') && (
          <Problem text={problem} retry={retry} />
        )}
        {page && <Empty icon={FolderOpen} title="Open a folder to see its keys as a table" />}
      </section>
    );
  }
  const { collection, rows, next } = page;
  // The tools show a new choice before its page has come.
  const index = query.index === shown.query.index ? page.index : query.index;
  return (
    <section class="table-pane" aria-label="Table" aria-busy={isLoading} hidden={isHidden}>
      <header>
        <Table2 size={17} aria-hidden />
        <h1>{page.prefix.length > 0 ? <KeyName of={page.prefix} /> : 'Keys outside folders'}</h1>
        {collection && <IndexTools {...{ collection, index, query }} />}
      </header>
      {problem !== null && <Problem text={problem} retry={retry} />}
      {rows.length > 0 ? (
        <Grid
          key={shown.name}
          page={page}
          reverse={query.reverse}
          openedAt={shown.openedAt}
          isHidden={isHidden}
        />
      ) : (
        <Empty
          icon={SearchX}
          title={collection ? 'No records' : 'No keys outside folders on this page'}
        >
          {query.equal && <p>An index finds only whole values. The search finds any text.</p>}
        </Empty>
      )}
      <footer>
        <p class="muted" role="status">
          {isLoading ? 'Reading…' : counted(rows.length, 'row')}
          {!isLoading && next && ', more on the next page'}
        </p>
        <Pager next={isLoading ? undefined : next} />
      </footer>
    </section>
  );
}

interface Shown {
  /** Identifies the query. */
  readonly name: string;
  readonly query: TableQuery;
  readonly page: TablePage;
  /** The revision at which the user first saw this page. */
  readonly openedAt: number;
}

/** The previous page stays until the next one has come, so the tools keep the focus. */
function useTable(query: TableQuery, isHidden: boolean) {
  const [shown, setShown] = useState<Shown | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const [round, setRound] = useState(0);
  const name = linkTo('keys', { ...query, reverse: Number(query.reverse) });
  useReading(
    (etcd, signal) => {
      setProblem(null);
      if (isHidden) return;
      const show = (page: TablePage): void =>
        setShown((last) => ({
          name,
          query,
          page,
          openedAt: last?.name === name ? last.openedAt : page.revision,
        }));
      followTable(etcd, query, show, signal).catch((error: unknown) => {
        if (signal.aborted) return;
        setProblem(problemOf(error));
        setShown((last) => (last?.name === name ? last : null));
      });
    },
    [name, isHidden, round],
  );
  return { shown, isLoading: shown?.name !== name, problem, retry: () => setRound(round + 1) };
}
