import { ArrowDownWideNarrow, ArrowUpNarrowWide } from 'lucide-preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Collection } from '../../browse/collections/indexes.ts';
import type { TableQuery } from '../../browse/collections/table_page.ts';
import { goTo, route } from '../route.ts';

interface Props {
  readonly collection: Collection;
  readonly index: string | undefined;
  readonly query: TableQuery;
}

/** Offers only what the keys can answer without a scan: an index, its first part, a direction. */
export function IndexTools({ collection: { folder, indexes }, index, query }: Props) {
  const { equal = '', reverse } = query;
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (input.current !== null) input.current.value = equal;
  }, [equal, index]);
  const change = (params: Record<string, string | undefined>): void =>
    goTo('keys', { ...route.value.params, from: undefined, ...params });
  // The open folder may be that of another value. A user who may not leave the folder stays there.
  const whole = indexes && { prefix: folder, index };
  const find = (): void => change({ ...whole, equal: input.current?.value || undefined });
  const names = new Set([...(indexes ?? []), ...(index ? [index] : [])]);
  const Direction = reverse ? ArrowDownWideNarrow : ArrowUpNarrowWide;
  return (
    <div class="index-tools">
      {indexes !== null && names.size > 0 && (
        <select
          aria-label="Index"
          value={index ?? ''}
          onChange={({ currentTarget: { value } }) =>
            change({ prefix: folder, index: value || undefined, equal: undefined })
          }
        >
          <option value="">By id</option>
          {Array.from(names, (name) => (
            <option value={name}>By {name}</option>
          ))}
        </select>
      )}
      {index && (
        <input
          ref={input}
          type="search"
          aria-label="First part of the index"
          placeholder="equals…"
          title="Type a whole value of the index's first part, and press Enter"
          autocapitalize="off"
          onKeyDown={({ key, isComposing }) => key === 'Enter' && !isComposing && find()}
          onInput={({ currentTarget }) => currentTarget.value === '' && find()}
        />
      )}
      <button type="button" onClick={() => change({ order: reverse ? undefined : 'desc' })}>
        <Direction size={15} aria-hidden /> <span>{reverse ? 'Descending' : 'Ascending'}</span>
      </button>
    </div>
  );
}
