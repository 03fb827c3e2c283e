import { RotateCcw, Undo2 } from 'lucide-preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { oldestUndoable } from '../../browse/history_page.ts';
import type { Keys } from '../../browse/keys.ts';
import { isEditing } from '../connection.ts';
import { number, Text } from '../ui/text.tsx';
import { Time } from '../ui/time.tsx';
import { type ChangeLog, NOW } from './change_log.ts';
import { ComparedKeys } from './compared_keys.tsx';
import type { ListedChange } from './listed_change.ts';
import type { Past } from './plan.ts';
import type { Place } from './use_place.ts';
import { WhatChanged } from './what_changed.tsx';

interface Props {
  readonly log: ChangeLog;
  readonly keys: Keys;
  readonly place: Place;
  readonly move: (to: Partial<Place>) => void;
  readonly chosen: Uint8Array | null;
  readonly choose: (key: Uint8Array) => void;
  readonly restore: (keys: Keys, past: Past) => void;
}

/** The selected revision: what changed, all keys as they were, or a comparison with another one. */
export function RevisionPane({ log, keys, place, move, chosen, choose, restore }: Props) {
  const { at, from } = place;
  const [isState, setState] = useState(false);
  const changes = changesAt(log, at);
  const [change] = changes;
  const isFolder = keys.rangeEnd !== undefined;
  const view = from > 0 ? 'differences' : isState && isFolder ? 'keys' : 'change';
  const latest = log.changes[0]?.revision ?? 0;
  const revision = at === NOW ? 0 : at;
  const show = (isState: boolean): void => {
    setState(isState);
    if (from > 0) move({ from: 0 });
  };
  const compare = (): void => {
    // The slider then chooses the other revision.
    if (at !== NOW) move({ from: at, at: NOW });
    else move({ from: log.step(NOW, 1) ?? Math.max(1, log.compactRevision) });
  };
  return (
    <section class="revision-pane" aria-label="Selected revision">
      <div class="views">
        <Tab isOpen={view === 'change'} open={() => show(false)} label="What changed" />
        {isFolder && (
          <Tab
            isOpen={view === 'keys'}
            open={() => show(true)}
            label={at === NOW ? 'Keys now' : 'Keys then'}
          />
        )}
        <Tab isOpen={view === 'differences'} open={compare} label="Compare" />
        {isEditing.value && <Actions {...{ log, keys, place, restore }} />}
      </div>
      {view === 'differences' && <Ends place={place} now={log.now} move={move} />}
      {view === 'change' && <Origin change={change} at={at} isKnown={log.isKnownAt(at)} />}
      {view === 'change' && (
        <WhatChanged
          {...{ changes, chosen, choose, latest }}
          isSingle={!isFolder}
          restore={(key) => restore({ key }, change?.revision ?? at)}
        />
      )}
      {view !== 'change' && log.now > 0 && (
        <ComparedKeys
          keys={keys}
          compared={
            view === 'keys'
              ? { from: revision, to: 0, isOnlyDifferent: false }
              : { from, to: revision, isOnlyDifferent: true }
          }
          latest={latest}
          now={log.now}
        />
      )}
    </section>
  );
}

/** Undo takes back what the pane shows: one revision, or all between the two of a comparison. */
function Actions({
  log,
  keys,
  place: { at, from },
  restore,
}: Pick<Props, 'log' | 'keys' | 'place' | 'restore'>) {
  const shown = log.changes[log.indexAt(at)]?.revision ?? 0;
  const ends = from > 0 ? [from, at === NOW ? log.now : at] : [shown - 1, shown];
  const span = { first: Math.min(...ends) + 1, last: Math.max(...ends) };
  return (
    <span class="restore">
      {span.first >= oldestUndoable(log.compactRevision) && span.first <= span.last && (
        <button type="button" onClick={() => restore(keys, span)}>
          <Undo2 size={14} aria-hidden /> Undo {from > 0 ? 'these revisions' : 'this revision'}
        </button>
      )}
      {keys.rangeEnd !== undefined && at !== NOW && (
        <button type="button" onClick={() => restore(keys, at)}>
          <RotateCcw size={14} aria-hidden /> Restore all to this revision
        </button>
      )}
    </span>
  );
}

interface TabProps {
  readonly isOpen: boolean;
  readonly open: () => void;
  readonly label: string;
}

function Tab({ isOpen, open, label }: TabProps) {
  return (
    <button type="button" class="tab" aria-pressed={isOpen} onClick={() => isOpen || open()}>
      {label}
    </button>
  );
}

interface OriginProps {
  readonly change: ListedChange | undefined;
  readonly at: number;
  readonly isKnown: boolean;
}

/** Who made the change, and when. */
function Origin({ change, at, isKnown }: OriginProps) {
  if (change === undefined) {
    return <p class="muted">{isKnown ? 'The history of these keys begins later.' : 'Reading…'}</p>;
  }
  const { revision, timeMs, user } = change;
  return (
    <p class="origin">
      <strong>Revision {number(revision)}</strong>
      {at === NOW && <span class="badge ok">latest</span>}
      {at !== NOW && at !== revision && (
        <span class="muted">the last change before {number(at)}</span>
      )}
      {timeMs > 0 ? <Time atMs={timeMs} /> : <span class="muted">time unknown</span>}
      {user !== '' && (
        <span>
          by <Text text={user} />
        </span>
      )}
    </p>
  );
}

/** A typed revision is read once the user has stopped typing. */
const TYPED_MS = 400;

/** Both ends of a comparison. The slider moves the second one. */
function Ends({ place, now, move }: Pick<Props, 'place' | 'move'> & { readonly now: number }) {
  const { at, from } = place;
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const typed = (value: number): void => {
    clearTimeout(timer.current);
    if (!(value >= 1)) return;
    timer.current = setTimeout(() => move({ from: Math.min(now, Math.floor(value)) }), TYPED_MS);
  };
  useEffect(() => () => clearTimeout(timer.current), []);
  return (
    <p class="origin">
      <label>
        From revision{' '}
        <input
          class="from-revision"
          type="number"
          min={1}
          max={now}
          value={from}
          onInput={({ currentTarget }) => typed(currentTarget.valueAsNumber)}
        />
      </label>
      <span>to {at === NOW ? 'now' : `revision ${number(at)}`}</span>
      <span class="muted">The slider moves the end.</span>
    </p>
  );
}

/** All changes of the revision that was the last one at this time. */
function changesAt(log: ChangeLog, at: number): readonly ListedChange[] {
  const { changes } = log;
  const first = log.indexAt(at);
  if (first < 0) return [];
  let end = first;
  while (changes[end]?.revision === changes[first]?.revision && end < changes.length) end++;
  return changes.slice(first, end);
}
