import type { ComponentChildren } from 'preact';
import { KINDS, type Summary } from '../../browse/summary.ts';
import { keyText } from '../ui/key_name.tsx';
import { counted, number, plainText } from '../ui/text.tsx';
import { Kind } from './compared_keys.tsx';
import { Brief } from './difference.tsx';
import { differenceOf } from './listed_change.ts';
import { SHOWN_MAX } from './plan.ts';

const TITLES = { delete: 'Deletes', change: 'Changes', create: 'Creates' } as const;

/** What a write would do: a count and a list for each kind, with the deletions first. */
export function PlannedChanges({ summary: { shown, counts } }: { readonly summary: Summary }) {
  return KINDS.filter((kind) => counts[kind] > 0).map((kind) => {
    const shorten = shortener(shown[kind].map(({ key }) => key));
    const title = `${TITLES[kind]} ${counted(counts[kind], 'key')}`;
    return (
      <KeyList title={title} isDangerous={kind === 'delete'} count={counts[kind]}>
        {shown[kind].map(({ key, before, after }) => {
          const difference = differenceOf(key, before?.value ?? null, after);
          return (
            <li>
              <Kind of={difference} />
              <bdi class="name" title={plainText(key)}>
                {shorten(key)}
              </bdi>
              {difference.isEqual ? (
                <span class="brief muted">expiry or metadata</span>
              ) : (
                <Brief of={difference} />
              )}
            </li>
          );
        })}
      </KeyList>
    );
  });
}

export function SkippedKeys({
  keys,
  verb,
  isWhole,
}: {
  readonly keys: readonly Uint8Array[];
  readonly verb: string;
  readonly isWhole: boolean;
}) {
  if (keys.length === 0) return null;
  const shown = keys.slice(0, SHOWN_MAX);
  const shorten = shortener(shown);
  return (
    <KeyList
      title={`${verb} ${counted(keys.length, 'key')} ${isWhole ? 'of revisions with a conflict' : 'that changed since'}`}
      count={keys.length}
    >
      {shown.map((key) => (
        <li>
          <bdi class="name" title={plainText(key)}>
            {shorten(key)}
          </bdi>
        </li>
      ))}
    </KeyList>
  );
}

interface ListProps {
  readonly title: string;
  readonly count: number;
  readonly isDangerous?: boolean;
  readonly children: ComponentChildren;
}

function KeyList({ title, count, isDangerous = false, children }: ListProps) {
  return (
    <>
      <h3 class={isDangerous ? 'plan-title deletes' : 'plan-title'}>{title}</h3>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll */}
      <ul class="plan" aria-label={title} tabIndex={0}>
        {children}
        {count > SHOWN_MAX && <li class="muted">and {number(count - SHOWN_MAX)} more</li>}
      </ul>
    </>
  );
}

/** What stays at each end of the part that all keys share. */
const CONTEXT = 10;

/** Leaves out the middle of a long common prefix. The rest of a key wraps, and is never cut. */
function shortener(keys: readonly Uint8Array[]): (key: Uint8Array) => string {
  const [first = [], ...others] = keys.map((key) => [...keyText(key)]);
  const differing = first.findIndex((each, at) => others.some((other) => other[at] !== each));
  if (differing <= 2 * CONTEXT + 1) return keyText;
  return (key) => [...keyText(key)].toSpliced(CONTEXT, differing - 2 * CONTEXT, '…').join('');
}
