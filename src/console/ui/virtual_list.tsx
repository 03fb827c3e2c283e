import type { ComponentChildren, RefObject } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Rows drawn above and below the visible ones, so that scrolling shows no gaps. */
const MARGIN_ROWS = 8;

interface Props {
  readonly count: number;
  /** All rows have this height, in pixels, so the place of each row is known. */
  readonly rowHeight: number;
  readonly label: string;
  /** The row whose content is open; -1: none. */
  readonly selected: number;
  /** Called for a click, and for Enter on the row that the arrow keys have reached. */
  readonly open: (index: number) => void;
  readonly row: (index: number) => ComponentChildren;
  /** Rises with each row that is inserted at the top, so that a scrolled list stays in place. */
  readonly shift?: number;
  /** What the list shows. Another subject begins at its top. */
  readonly subject?: string;
  /** Called with the last row that is drawn. */
  readonly reached?: (index: number) => void;
}

/** A list that only draws the rows in view, however long it is. */
export function VirtualList(props: Props) {
  const { count, rowHeight, label, selected, row, open } = props;
  const box = useRef<HTMLDivElement>(null);
  const [first, last] = useVisibleRows(box, rowHeight);
  const [active, setActive] = useState(selected);
  useEffect(() => props.reached?.(last), [last, count]);
  useEffect(() => setActive(selected), [selected, props.subject]);
  useScrollPlace(box, props);
  useLayoutEffect(() => {
    if (active >= 0 && box.current !== null) showRow(box.current, active, rowHeight);
  }, [active]);
  const keyDown = (event: KeyboardEvent): void => {
    if (event.key === 'Enter' && active >= 0) open(active);
    const next = rowFor(event.key, active, count, Math.floor((last - first) / 2));
    if (next === null) return;
    event.preventDefault();
    setActive(next);
  };
  const rows = [];
  for (let index = first; index < Math.min(count, last); index++) {
    rows.push(
      // biome-ignore lint/a11y/useKeyWithClickEvents: the list handles the keys of all rows
      <div
        key={index}
        id={`row-${index}`}
        class={index === active ? 'row active' : 'row'}
        role="option"
        aria-selected={index === selected}
        aria-setsize={count}
        aria-posinset={index + 1}
        tabIndex={-1}
        style={{ top: `${index * rowHeight}px`, height: `${rowHeight}px` }}
        onClick={() => {
          // The row may be gone afterwards, and the focus with it.
          box.current?.focus({ preventScroll: true });
          open(index);
        }}
      >
        {row(index)}
      </div>,
    );
  }
  const isDrawn = active >= first && active < last;
  return (
    <div
      ref={box}
      class="virtual-list"
      role="listbox"
      aria-label={label}
      tabIndex={0}
      {...(isDrawn && { 'aria-activedescendant': `row-${active}` })}
      onKeyDown={keyDown}
    >
      <div class="all-rows" role="presentation" style={{ height: `${count * rowHeight}px` }}>
        {rows}
      </div>
    </div>
  );
}

/** Another subject begins at its top; rows that are added above do not move those in view. */
function useScrollPlace(
  box: RefObject<HTMLDivElement | null>,
  { subject, rowHeight, shift = 0 }: Props,
): void {
  const lastShift = useRef(shift);
  useLayoutEffect(() => {
    if (box.current !== null) box.current.scrollTop = 0;
  }, [subject]);
  useLayoutEffect(() => {
    const moved = (shift - lastShift.current) * rowHeight;
    lastShift.current = shift;
    if (box.current !== null && box.current.scrollTop > 0) box.current.scrollTop += moved;
  }, [shift]);
}

/** The rows to draw, as the list is scrolled and changes its size. */
function useVisibleRows(
  box: RefObject<HTMLDivElement | null>,
  rowHeight: number,
): [first: number, last: number] {
  const [rows, setRows] = useState<[number, number]>([0, 40]);
  useLayoutEffect(() => {
    const list = box.current;
    if (list === null) return undefined;
    const measure = (): void => {
      const first = Math.max(0, Math.floor(list.scrollTop / rowHeight) - MARGIN_ROWS);
      const last = first + Math.ceil(list.clientHeight / rowHeight) + 2 * MARGIN_ROWS;
      setRows((known) => (known[0] === first && known[1] === last ? known : [first, last]));
    };
    const sizes = new ResizeObserver(measure);
    sizes.observe(list);
    list.addEventListener('scroll', measure, { passive: true });
    measure();
    return () => {
      sizes.disconnect();
      list.removeEventListener('scroll', measure);
    };
  }, [rowHeight]);
  return rows;
}

function showRow(list: HTMLDivElement, index: number, rowHeight: number): void {
  const top = index * rowHeight;
  const bottom = top + rowHeight;
  if (top < list.scrollTop) list.scrollTop = top;
  else if (bottom > list.scrollTop + list.clientHeight) list.scrollTop = bottom - list.clientHeight;
}

/** The row to which a pressed key moves; null for any other key. */
export function rowFor(key: string, active: number, count: number, page: number): number | null {
  const steps: Readonly<Record<string, number>> = {
    ArrowDown: active + 1,
    ArrowUp: active - 1,
    PageDown: active + page,
    PageUp: active - page,
    Home: 0,
    End: count - 1,
  };
  const next = steps[key];
  if (next === undefined || count === 0) return null;
  return Math.min(count - 1, Math.max(0, next));
}
