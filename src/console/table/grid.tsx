import {
  Braces,
  CircleSlash,
  Clock3,
  Hash,
  KeyRound,
  ListOrdered,
  type LucideIcon,
  Shapes,
  ToggleLeft,
  Type,
} from 'lucide-preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { indexKeyOf } from '../../browse/collections/layout.ts';
import type { TablePage, TableRow } from '../../browse/collections/table_page.ts';
import { consoleLimits } from '../../shared/config/console.ts';
import { mapKey, textOrNull, utf8 } from '../../shared/lib/bytes.ts';
import { linkTo, route } from '../route.ts';
import { IndexValue } from '../ui/key_name.tsx';
import { Bytes, size, Text } from '../ui/text.tsx';
import { Time } from '../ui/time.tsx';
import { rowFor } from '../ui/virtual_list.tsx';
import { type Cell, type Column, clipped, columnsOf, type Fields, fieldsOf } from './cells.ts';

const ICONS: Readonly<Record<Column['kind'], LucideIcon>> = {
  text: Type,
  number: Hash,
  boolean: ToggleLeft,
  nested: Braces,
  null: CircleSlash,
  mixed: Shapes,
};

/** How far Page Up and Page Down move. */
const JUMP_ROWS = 10;

interface Props {
  readonly page: TablePage;
  /** A row that has changed after this revision lights up. */
  readonly openedAt: number;
  readonly reverse: boolean;
  readonly isHidden: boolean;
}

/** The rows of a page. Tab reaches the first row, and the arrow keys reach the others. */
export function Grid({ page, openedAt, reverse, isHidden }: Props) {
  const { rows, collection, index, prefix } = page;
  const all = columnsOf(rows.map(contentOf).filter((content) => content instanceof Map));
  const columns = all.slice(0, consoleLimits.columnsMax);
  const depth = collection ? utf8(`${collection.folder}id/`).length : prefix.length;
  const showsParts = index !== undefined && !rows.every((row) => repeatsField(row, index));
  const order = reverse ? 'descending' : 'ascending';
  const opened = useRef<HTMLElement | null>(null);
  useLayoutEffect(() => {
    if (!isHidden) opened.current?.focus();
  }, [isHidden]);
  const open = ({ target }: MouseEvent): void => {
    const link = (target as Element).closest('tr')?.querySelector('a') ?? null;
    opened.current = link;
    // A user who selects the text of a cell wants to copy it.
    if (!link?.contains(target as Node) && getSelection()?.type !== 'Range') link?.click();
  };
  return (
    <div class="grid">
      <table aria-label={collection ? 'Records' : 'Keys'}>
        <thead>
          <tr>
            <Heading icon={KeyRound} name={collection ? 'id' : 'key'} kind="own" />
            {showsParts && (
              <Heading order={order} icon={ListOrdered} name={`by ${index}`} kind="own" />
            )}
            {columns.map(({ name, kind }) => (
              <Heading
                key={name}
                icon={ICONS[kind]}
                name={name}
                kind={kind}
                order={name === index && !showsParts ? order : undefined}
              />
            ))}
            {columns.length === 0 && <Heading icon={Type} name="value" kind="own" />}
            <Heading icon={Clock3} name="expires" kind="own" />
          </tr>
        </thead>
        <tbody onClick={open} onKeyDown={moveFocus}>
          {rows.map((row, at) => (
            <Row key={mapKey(row.place)} {...{ row, columns, depth, showsParts, openedAt, at }} />
          ))}
        </tbody>
      </table>
      {all.length > columns.length && (
        <p class="muted">These are the first {columns.length} fields. Open a row to see all.</p>
      )}
    </div>
  );
}

/** Most indexes have the name and the value of a field, and need no column of their own. */
function repeatsField(row: TableRow, index: string): boolean {
  const content = contentOf(row);
  const values = indexKeyOf(row.place)?.parts.map(({ value }) => value) ?? [];
  return !('kind' in content) && content.get(index)?.text === values.join('/');
}

function moveFocus(event: KeyboardEvent): void {
  const links = [...(event.currentTarget as Element).querySelectorAll('a')];
  const at = links.indexOf(event.target as HTMLAnchorElement);
  const next = rowFor(event.key, at, links.length, JUMP_ROWS);
  if (next === null) return;
  event.preventDefault();
  links[next]?.focus();
}

interface HeadingProps {
  readonly icon: LucideIcon;
  readonly name: string;
  /** `own`: the column is the table's, and no field. */
  readonly kind: Column['kind'] | 'own';
  readonly order?: 'ascending' | 'descending' | undefined;
}

function Heading({ icon: Icon, name, kind, order }: HeadingProps) {
  return (
    <th scope="col" class={kind} aria-sort={order}>
      <Icon size={13} aria-hidden />
      <Text text={name.trim() ? clipped(name) : JSON.stringify(name)} />
    </th>
  );
}

interface RowProps {
  readonly row: TableRow;
  readonly at: number;
  readonly columns: readonly Column[];
  /** The bytes of a key that the title shows. */
  readonly depth: number;
  /** Whether the values of the index have a column. */
  readonly showsParts: boolean;
  readonly openedAt: number;
}

function Row({ row, at, columns, depth, showsParts, openedAt }: RowProps) {
  const { key, place } = row;
  const kv = typeof row.kv === 'string' ? null : row.kv;
  const content = contentOf(row);
  // The link keeps the table's parameters, so the way back leads to the same page.
  const href = linkTo('keys', { prefix: '', ...route.value.params, key: kv ? key : place });
  // An animation begins again only if its name changes.
  const flash = kv && kv.modRevision > openedAt ? `flash-${kv.version % 2}` : undefined;
  return (
    <tr class={flash}>
      <th scope="row">
        <a href={href} tabIndex={at === 0 ? 0 : -1}>
          <Bytes bytes={key.length > depth ? key.subarray(depth) : key} />
        </a>
      </th>
      {showsParts && (
        <td>
          {indexKeyOf(place)?.parts.map(({ value }) => (
            <IndexValue value={value} />
          ))}
        </td>
      )}
      {'kind' in content ? (
        <Value cell={content} span={Math.max(1, columns.length)} />
      ) : (
        columns.map(({ name }) => <Value key={name} cell={content.get(name)} />)
      )}
      <td class="muted">
        {kv?.deadlineMs ? (
          <Time atMs={kv.deadlineMs} />
        ) : (
          kv && (kv.lease ? 'with its lease' : 'never')
        )}
      </td>
    </tr>
  );
}

function Value({ cell, span }: { readonly cell: Cell | undefined; readonly span?: number }) {
  if (cell === undefined) return <td />;
  return (
    <td class={cell.text ? cell.kind : 'null'} colSpan={span} title={cell.text}>
      <Text text={cell.text || '""'} />
    </td>
  );
}

/** A change of a key makes a new row, so the other rows are not parsed again. */
const contents = new WeakMap<TableRow, Fields | Cell>();

function contentOf(row: TableRow): Fields | Cell {
  const content = contents.get(row) ?? parsed(row);
  contents.set(row, content);
  return content;
}

function parsed({ kv }: TableRow): Fields | Cell {
  if (kv === 'missing') return { kind: 'null', text: 'There is no such record' };
  if (kv === 'denied') return { kind: 'null', text: 'You may not read this record' };
  const text = textOrNull(kv.value);
  if (text === null) return { kind: 'null', text: `${size(kv.value.length)}, not text` };
  return fieldsOf(text) ?? { kind: 'text', text: clipped(text) };
}
