import { KeyName } from '../ui/key_name.tsx';
import { counted, number, Text } from '../ui/text.tsx';
import { Time } from '../ui/time.tsx';
import { VirtualList } from '../ui/virtual_list.tsx';
import type { ChangeLog } from './change_log.ts';
import { Kind } from './compared_keys.tsx';
import { Brief } from './difference.tsx';
import type { ListedChange } from './listed_change.ts';

interface Props {
  readonly log: ChangeLog;
  readonly selected: number;
  readonly open: (change: ListedChange) => void;
  readonly reached: (row: number) => void;
}

/** All changes, newest first. */
export function ChangeList({ log, selected, open, reached }: Props) {
  const { changes, shift } = log;
  const [first] = changes;
  return (
    <section class="change-list" aria-label="All changes">
      {first && !log.isLive && (
        <button type="button" class="quiet" onClick={() => open(first)}>
          Newer changes
        </button>
      )}
      <VirtualList
        count={changes.length}
        rowHeight={54}
        label="Changes, newest first"
        selected={selected}
        open={(index) => {
          const change = changes[index];
          if (change !== undefined) open(change);
        }}
        row={(index) => changes[index] && <Row change={changes[index]} />}
        shift={shift}
        reached={reached}
      />
      <p class="list-foot muted">
        {counted(changes.length, 'change')}
        {log.isComplete ? ', all that are kept' : ' read; the slider leads to any other'}
      </p>
    </section>
  );
}

function Row({ change }: { readonly change: ListedChange }) {
  const { key, revision, timeMs, user, expiredMs = 0 } = change;
  return (
    <>
      <Kind of={change} />
      <div class="change">
        <span class="name">
          <KeyName of={key} />
        </span>
        <span class="muted">
          {expiredMs > 0 && 'expired '}
          {timeMs > 0 && <Time atMs={expiredMs || timeMs} />}
        </span>
        <Brief of={change} />
        <span class="muted">
          {user !== '' && <Text text={user} />}
          {user !== '' && ' · '}
          {number(revision)}
        </span>
      </div>
    </>
  );
}
