import { FileText, History, RotateCcw } from 'lucide-preact';
import { useEffect, useState } from 'preact/hooks';
import { equalBytes, mapKey } from '../../shared/lib/bytes.ts';
import { isEditing } from '../connection.ts';
import { linkTo } from '../route.ts';
import { KeyName } from '../ui/key_name.tsx';
import { counted } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { Kind } from './compared_keys.tsx';
import { Brief, Difference } from './difference.tsx';
import type { ListedChange } from './listed_change.ts';
import { Recovery } from './plan.ts';

interface Props {
  /** The changes of one revision. */
  readonly changes: readonly ListedChange[];
  /** The key that the user has chosen in the list. */
  readonly chosen: Uint8Array | null;
  readonly choose: (key: Uint8Array) => void;
  readonly restore: (key: Uint8Array) => void;
  /** The revision of the newest change on the screen. */
  readonly latest: number;
  /** Whether the screen shows only this key. */
  readonly isSingle: boolean;
}

/** More would make the slider slow. */
const SHOWN_CHANGES = 100;

/** The keys that changed at a revision, and the difference of one of them. */
export function WhatChanged({ changes, chosen, choose, restore, latest, isSingle }: Props) {
  const isChosen = ({ key }: ListedChange): boolean => chosen !== null && equalBytes(key, chosen);
  const shown = changes.find(isChosen) ?? changes[0];
  const isResting = useRest(shown);
  if (shown === undefined) return null;
  const { key, revision, expiredMs = 0 } = shown;
  return (
    <>
      <ChangedKeys changes={changes} shown={shown} choose={choose} />
      <div class="changed-key">
        <h2>
          <KeyName of={key} />
        </h2>
        {!isSingle && (
          <a class="button" href={linkTo('changes', { key, rev: revision })}>
            <History size={14} aria-hidden /> Only this key
          </a>
        )}
        <a class="button" href={linkTo('keys', { key })}>
          <FileText size={14} aria-hidden /> Current value
        </a>
        {isEditing.value && isResting && (
          <RestoreKey key={`${revision} ${mapKey(key)}`} {...{ shown, latest, restore }} />
        )}
      </div>
      {expiredMs > 0 && (
        <p class="muted">
          This key expired at its deadline, {new Date(expiredMs).toLocaleString()}.
        </p>
      )}
      {isResting ? (
        <Difference
          key={`${revision} ${mapKey(key)}`}
          of={shown}
          revisions={[revision - 1, revision]}
        />
      ) : (
        <div class="editor passing">
          <Brief of={shown} />
        </div>
      )}
    </>
  );
}

type RestoreProps = Pick<Props, 'latest' | 'restore'> & { readonly shown: ListedChange };

/** Offered only if it would write something. After a problem it is, and its dialog explains. */
function RestoreKey({ shown: { key, revision }, latest, restore }: RestoreProps) {
  const { value: plan, problem } = useData(
    (etcd) => new Recovery({ key }, revision).preview(etcd),
    [latest],
  );
  if (problem === null && !plan?.summary.total) return null;
  return (
    <button type="button" onClick={() => restore(key)}>
      <RotateCcw size={14} aria-hidden /> Restore this key
    </button>
  );
}

interface KeysProps {
  readonly changes: readonly ListedChange[];
  readonly shown: ListedChange;
  readonly choose: (key: Uint8Array) => void;
}

function ChangedKeys({ changes, shown, choose }: KeysProps) {
  if (changes.length < 2) return null;
  return (
    <>
      <ul class="changed-keys" aria-label="Keys changed at this revision">
        {changes.slice(0, SHOWN_CHANGES).map((change) => (
          <li key={mapKey(change.key)}>
            <button
              type="button"
              aria-pressed={change === shown}
              onClick={() => choose(change.key)}
            >
              <Kind of={change} />
              <span class="name">
                <KeyName of={change.key} />
              </span>
              <Brief of={change} />
            </button>
          </li>
        ))}
      </ul>
      {changes.length > SHOWN_CHANGES && (
        <p class="muted">The list of all changes has {counted(changes.length, 'key')}.</p>
      )}
    </>
  );
}

/** The slider passes many revisions: only where it rests are the values compared. */
const REST_MS = 200;

function useRest(value: unknown): boolean {
  const [rested, setRested] = useState<unknown>(null);
  useEffect(() => {
    const timer = setTimeout(() => setRested(value), REST_MS);
    return () => clearTimeout(timer);
  }, [value]);
  return rested === value;
}
