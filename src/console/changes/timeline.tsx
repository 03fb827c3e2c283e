import { ChevronLeft, ChevronRight } from 'lucide-preact';
import { useMemo } from 'preact/hooks';
import { oldestUndoable } from '../../browse/history_page.ts';
import { ago, number } from '../ui/text.tsx';
import { type ChangeLog, NOW } from './change_log.ts';
import type { Place } from './use_place.ts';

interface Props {
  readonly log: ChangeLog;
  readonly place: Place;
  readonly select: (revision: number) => void;
}

/** A slider over all revisions that the history keeps, with a mark at each known change. */
export function Timeline({ log, place: { at, from }, select }: Props) {
  const { now, compactRevision } = log;
  const oldest = Math.min(Math.max(1, compactRevision), now);
  const current = log.changes[log.indexAt(at)];
  const choose = (revision: number): void => select(revision >= now ? NOW : revision);
  const keyDown = (event: KeyboardEvent): void => {
    const next = revisionFor(event.key, log, at, oldest);
    if (next === null) return;
    event.preventDefault();
    select(next);
  };
  const newer = log.step(at, -1);
  const older = log.step(at, 1);
  const when = current && current.timeMs > 0 ? `, changed ${ago(current.timeMs)}` : '';
  return (
    <div class="timeline">
      <button
        type="button"
        title="Change before"
        disabled={older === null}
        onClick={() => select(older ?? at)}
      >
        <ChevronLeft size={18} aria-label="Change before" />
      </button>
      <div class="track">
        <Marks log={log} oldest={oldest} from={from} />
        <input
          type="range"
          aria-label="Revision"
          aria-valuetext={at === NOW ? 'now' : `revision ${number(at)}${when}`}
          min={oldest}
          max={Math.max(now, oldest + 1)}
          value={Math.min(at, Math.max(now, oldest + 1))}
          onInput={(event) => choose(event.currentTarget.valueAsNumber)}
          onKeyDown={keyDown}
        />
        <div class="ends muted">
          <span>
            {number(oldest)}
            {compactRevision > 0 ? ': the last compaction' : ': the beginning'}
            {now > oldest && `; an undo reaches back to ${number(oldestUndoable(compactRevision))}`}
          </span>
          <span>{number(now)}:&nbsp;now</span>
        </div>
      </div>
      <button
        type="button"
        title="Next change"
        disabled={newer === null}
        onClick={() => select(newer ?? at)}
      >
        <ChevronRight size={18} aria-label="Next change" />
      </button>
      <button type="button" disabled={at === NOW} onClick={() => select(NOW)}>
        Now
      </button>
    </div>
  );
}

const MARKS = 1_000;

interface MarksProps extends Pick<Props, 'log'>, Pick<Place, 'from'> {
  readonly oldest: number;
}

/** Where the known changes are, and where a comparison begins. */
function Marks({ log, oldest, from }: MarksProps) {
  const { now } = log;
  const version = log.version.value;
  const place = (revision: number): number =>
    Math.round(((revision - oldest) / Math.max(1, now - oldest)) * MARKS);
  const path = useMemo(() => {
    const places = new Set(log.changes.map(({ revision }) => place(revision)));
    return [...places].map((x) => `M${x} 0v10`).join('');
  }, [version, oldest]);
  return (
    <svg class="marks" viewBox={`0 0 ${MARKS} 10`} preserveAspectRatio="none" aria-hidden="true">
      <path d={path} />
      {from > 0 && <path class="from" d={`M${place(from)} 0v10`} />}
    </svg>
  );
}

const PAGE_CHANGES = 10;

function revisionFor(key: string, log: ChangeLog, at: number, oldest: number): number | null {
  if (key === 'ArrowLeft' || key === 'ArrowDown') return log.step(at, 1) ?? at;
  if (key === 'ArrowRight' || key === 'ArrowUp') return log.step(at, -1) ?? at;
  if (key === 'PageDown') return log.step(at, PAGE_CHANGES) ?? at;
  if (key === 'PageUp') return log.step(at, -PAGE_CHANGES) ?? at;
  if (key === 'Home') return oldest;
  return key === 'End' ? NOW : null;
}
