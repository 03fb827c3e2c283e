import { useState } from 'preact/hooks';
import type { Keys } from '../../browse/keys.ts';
import { KeyName } from '../ui/key_name.tsx';
import { Problem } from '../ui/screen.tsx';
import { counted, Text } from '../ui/text.tsx';
import { VirtualList } from '../ui/virtual_list.tsx';
import type { Compared } from './comparison.ts';
import { Brief, Difference } from './difference.tsx';
import type { KeyDifference } from './listed_change.ts';
import { useComparison } from './use_comparison.ts';
import { lineOf } from './value_text.ts';

interface Props {
  readonly keys: Keys;
  readonly compared: Compared;
  /** The last change of the keys. */
  readonly latest: number;
  /** The current revision. */
  readonly now: number;
}

/** The keys of a folder at a revision, or what differs between two. A click compares the values. */
export function ComparedKeys({ keys, compared, latest, now }: Props) {
  const { comparison, problem, reached } = useComparison(keys, compared, latest);
  const [opened, setOpened] = useState(keys.rangeEnd === undefined ? 0 : -1);
  void comparison?.version.value;
  if (comparison === null) {
    return problem === null ? <p class="muted">Reading…</p> : <Problem text={problem} />;
  }
  const { rows, keysRead, isComplete } = comparison;
  const { from, to, isOnlyDifferent } = comparison.compared;
  const open = rows[opened];
  const Row = isOnlyDifferent ? DifferentKey : PastKey;
  return (
    <div class="compared">
      {problem !== null && <Problem text={problem} />}
      {rows.length === 0 && isComplete && (
        <p class="muted">{isOnlyDifferent ? 'No key differs.' : 'There were no keys.'}</p>
      )}
      {rows.length > 0 && (
        <VirtualList
          count={rows.length}
          rowHeight={34}
          label="Keys"
          selected={opened}
          open={(index) => setOpened(index === opened ? -1 : index)}
          row={(index) => rows[index] && <Row row={rows[index]} />}
          reached={reached}
        />
      )}
      <p class="muted">
        {isOnlyDifferent
          ? `${counted(rows.length, 'difference')} in ${counted(keysRead, 'key')}`
          : counted(rows.length, 'key')}
        {!isComplete && ' so far; scroll for more'}
      </p>
      {open && <Difference of={open} revisions={[from || now, to || now]} />}
    </div>
  );
}

interface RowProps {
  readonly row: KeyDifference;
}

function DifferentKey({ row }: RowProps) {
  return (
    <>
      <Kind of={row} />
      <span class="name">
        <KeyName of={row.key} />
      </span>
      <Brief of={row} />
    </>
  );
}

/** A key as it was, and what has become of it. */
function PastKey({ row: { key, before, after, isEqual } }: RowProps) {
  return (
    <>
      <span class="name">
        <KeyName of={key} />
      </span>
      <span class="brief">{before && <Text text={lineOf(before)} />}</span>
      <span class="since">
        {after === null && <span class="badge danger">deleted since</span>}
        {after !== null && !isEqual && <span class="badge warn">changed since</span>}
      </span>
    </>
  );
}

/** Whether a key was created, changed or deleted, or has expired, by a sign and by a name. */
export function Kind({ of: { before, after, expiredMs } }: { readonly of: KeyDifference }) {
  const gone = expiredMs ? 'expired' : 'deleted';
  const [kind, sign] =
    after === null ? [gone, '−'] : before === null ? ['created', '+'] : ['changed', '~'];
  return (
    <span class={`kind ${kind}`} role="img" aria-label={kind} title={kind}>
      {sign}
    </span>
  );
}
