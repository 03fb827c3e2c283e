import { History } from 'lucide-preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { type Keys, keysWith } from '../../browse/keys.ts';
import { hasClass } from '../../shared/api/errors/classify.ts';
import { EMPTY_BYTES, equalBytes, mapKey } from '../../shared/lib/bytes.ts';
import { route } from '../route.ts';
import { Breadcrumb } from '../ui/breadcrumb.tsx';
import { KeyName } from '../ui/key_name.tsx';
import { ReadableFolders } from '../ui/readable_folders.tsx';
import { Empty, Problem, ScreenHead } from '../ui/screen.tsx';
import { ChangeList } from './change_list.tsx';
import { type ChangeLog, NOW } from './change_log.ts';
import type { Past } from './plan.ts';
import { RestoreDialog } from './restore_dialog.tsx';
import { RevisionPane } from './revision_pane.tsx';
import { Timeline } from './timeline.tsx';
import { useChangeLog } from './use_change_log.ts';
import { usePlace } from './use_place.ts';

/** What happened to one key, to a folder, or to all keys. */
export function Changes() {
  const { key, prefix = EMPTY_BYTES } = route.value.params;
  const name = key === undefined ? `folder ${mapKey(prefix)}` : `key ${mapKey(key)}`;
  return <ChangesOf key={name} name={key} prefix={prefix} />;
}

interface Props {
  readonly name: Uint8Array | undefined;
  readonly prefix: Uint8Array;
}

function ChangesOf({ name, prefix }: Props) {
  const keys = useMemo<Keys>(() => (name === undefined ? keysWith(prefix) : { key: name }), []);
  const [place, move] = usePlace();
  const { at } = place;
  const { log, problem, retry, reached } = useChangeLog(keys, at);
  const [chosen, setChosen] = useState<Uint8Array | null>(null);
  const [restored, setRestored] = useState<{ keys: Keys; past: Past } | null>(null);
  void log.version.value;
  const isFuture = at !== NOW && log.now > 0 && at > log.now;
  useEffect(() => {
    if (isFuture) move({ at: NOW });
  }, [isFuture]);
  const isDenied = problem !== null && hasClass(problem, 'denied');
  const isEmpty = log.isComplete && log.changes.length === 0;
  const about = name ? <KeyName of={name} /> : <Breadcrumb prefix={prefix} screen="changes" />;
  return (
    <div class={at === NOW && place.from === 0 ? 'changes' : 'changes in-past'}>
      <ScreenHead title="Changes" about={about} />
      {problem !== null && !isDenied && <Problem text={problem} retry={retry} />}
      {isDenied && <ReadableFolders problem={problem} screen="changes" />}
      {log.now > 0 && (
        <Timeline log={log} place={place} select={(revision) => move({ at: revision })} />
      )}
      {isEmpty && (
        <Empty icon={History} title="No changes">
          <p>
            {log.compactRevision > 0
              ? 'These keys have not changed since the last compaction.'
              : 'These keys have never changed.'}
          </p>
        </Empty>
      )}
      {!isEmpty && !(problem !== null && log.now === 0) && (
        <div class="columns">
          <ChangeList
            log={log}
            selected={selectedRow(log, at, chosen)}
            open={({ key, revision }) => {
              setChosen(key);
              move({ at: revision });
            }}
            reached={reached}
          />
          <RevisionPane
            {...{ log, keys, place, move, chosen }}
            choose={setChosen}
            restore={(keys, past) => setRestored({ keys, past })}
          />
        </div>
      )}
      {restored && <RestoreDialog {...restored} close={() => setRestored(null)} />}
    </div>
  );
}

/** The key that the user has chosen among the changes of the revision, or the first of them. */
function selectedRow(log: ChangeLog, at: number, chosen: Uint8Array | null): number {
  const { changes } = log;
  const first = log.indexAt(at);
  const revision = changes[first]?.revision;
  for (let row = first; chosen && row >= 0 && changes[row]?.revision === revision; row++) {
    if (equalBytes(changes[row]?.key ?? EMPTY_BYTES, chosen)) return row;
  }
  return first;
}
