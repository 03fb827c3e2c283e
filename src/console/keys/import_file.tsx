import { useEffect, useState } from 'preact/hooks';
import { importWarning } from '../../browse/collections/indexes.ts';
import { type Planned, plan, planParts, previewParts } from '../../browse/import/plan.ts';
import { type KeyFile, readKeyFile } from '../../browse/import/read_file.ts';
import { ImportError, type ImportOptions, OPTIONS } from '../../browse/import/source.ts';
import { Summary } from '../../browse/summary.ts';
import { Writer } from '../../browse/writer.ts';
import type { Etcd } from '../../client/index.ts';
import { equalBytes } from '../../shared/lib/bytes.ts';
import { notesOf } from '../../shared/records/ended_leases.ts';
import { withoutPause } from '../activity.ts';
import { SHOWN_MAX } from '../changes/plan.ts';
import { PlannedChanges } from '../changes/planned_changes.tsx';
import { ActionDialog } from '../ui/action_dialog.tsx';
import { notify } from '../ui/notices.tsx';
import { Bytes, counted, number } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { writeProblemOf, writeWithUndo } from '../write_with_undo.ts';
import { useIndexWarning } from './use_index_warning.tsx';

interface Props {
  readonly file: File;
  /** The open folder, into which the user may put the keys. */
  readonly prefix: Uint8Array;
  readonly close: () => void;
}

/** Shows how it reads a file, asks if that has several meanings, and writes what differs. */
export function ImportFile({ file, prefix, close }: Props) {
  const [options, setOptions] = useState<ImportOptions>({});
  // null: the user has not decided, and the dialog proposes the folder.
  const [choice, setInFolder] = useState<boolean | null>(null);
  const isInFolder = prefix.length > 0 && choice !== false;
  const [progress, setProgress] = useState('');
  const read = useKeyFile(file, options, isInFolder ? prefix : undefined);
  const found = read instanceof Error ? null : read;
  // An export of this folder has the folder in its keys already.
  const isDoubled = choice === null && isInFolder && beginsTwice(found?.first?.key, prefix);
  useEffect(() => {
    if (isDoubled) setInFolder(false);
  }, [isDoubled]);
  const keys = isDoubled ? null : found;
  const { isDone, notice } = useIndexWarning(
    async (etcd, signal) => keys && importWarning(etcd, keys.parts(), signal),
    keys,
  );
  const run = async (etcd: Etcd): Promise<null> => {
    await importKeys(etcd, keys as KeyFile, setProgress).finally(() => setProgress(''));
    close();
    return null;
  };
  return (
    <ActionDialog
      title={`Import ${file.name}`}
      action="Import"
      isReady={keys !== null && isDone}
      {...{ run, close }}
    >
      {read === null && <p>Reading…</p>}
      {keys !== null && <Facts keys={keys} />}
      {notice}
      {keys !== null && <Preview keys={keys} />}
      {read instanceof Error && (
        <p class="error" role="alert">
          {read.message}
        </p>
      )}
      {read instanceof ImportError &&
        read.choices.map(({ option, value, meaning }) => (
          <p>
            <button type="button" onClick={() => setOptions({ ...options, [option]: value })}>
              Read as {meaning}
            </button>
          </p>
        ))}
      {prefix.length > 0 && (
        <label class="inline">
          <input type="checkbox" checked={isInFolder} onChange={() => setInFolder(!isInFolder)} />
          <span>
            {' '}
            Put <Bytes bytes={prefix} /> in front of each key
          </span>
        </label>
      )}
      <p role="status">{progress}</p>
    </ActionDialog>
  );
}

function beginsTwice(key: Uint8Array | undefined, prefix: Uint8Array): boolean {
  return key !== undefined && equalBytes(key.subarray(prefix.length, 2 * prefix.length), prefix);
}

/** The import compares again, and then writes what differs at that time. */
function Preview({ keys }: { readonly keys: KeyFile }) {
  const { value, problem } = useData(
    async (etcd, signal) => {
      const summary = new Summary(SHOWN_MAX);
      for await (const changes of previewParts(etcd, keys, () => signal.throwIfAborted()))
        summary.add(changes);
      return summary;
    },
    [keys],
  );
  if (value === null) return <p class="muted">{problem ?? 'Comparing with the current keys…'}</p>;
  return value.total === 0 ? <p>No key differs.</p> : <PlannedChanges summary={value} />;
}

function Facts({ keys: { format, count, first, notes, whole } }: { readonly keys: KeyFile }) {
  return (
    <>
      <p>
        This is {OPTIONS.format[format]} with {counted(count, 'key')}.{' '}
        {first !== undefined && (
          <>
            The first is <Bytes bytes={first.key} />.
          </>
        )}
      </p>
      {whole === null && <p>The file is too large for Undo.</p>}
      {notes.map((note) => (
        <p class="muted">{note}</p>
      ))}
    </>
  );
}

/** null while it reads. */
function useKeyFile(file: File, options: ImportOptions, prefix: Uint8Array | undefined) {
  const [read, setRead] = useState<KeyFile | Error | null>(null);
  useEffect(() => {
    let isCurrent = true;
    setRead(null);
    const all = { ...options, ...(prefix && { prefix }) };
    const read = async (at: number, length: number) =>
      new Uint8Array(await file.slice(at, at + length).arrayBuffer());
    void readKeyFile(read, file.name, all)
      .catch((error: Error) => error)
      .then((result) => isCurrent && setRead(result));
    return () => {
      isCurrent = false;
    };
  }, [file, options, prefix]);
  return read;
}

/** @throws Error with the reason why the rest was not written */
async function importKeys(etcd: Etcd, file: KeyFile, show: (text: string) => void): Promise<void> {
  let all = file.count;
  let writer = new Writer<Planned>(etcd, all);
  const state = (): string => `${number(writer.written)} of ${counted(all, 'key')} written`;
  const result = (): string => {
    const { done, written } = writer;
    return [
      `${counted(written, 'key')} written`,
      ...(done < file.count ? [`${number(file.count - done)} had their value already`] : []),
      ...(done > written ? [`${number(done - written)} had expired`] : []),
    ].join(', ');
  };
  let problem: string | null = null;
  if (file.whole === null) {
    const written = withoutPause(() => writer.write(planParts(etcd, file), () => show(state())));
    problem = await written.then(() => null, writeProblemOf);
    if (problem === null) notify(result());
    for (const note of notesOf(writer.losses)) notify(note);
  } else {
    const planned = await plan(etcd, file, file.whole, (count) => {
      show(`${number(count)} of ${counted(file.count, 'key')} compared`);
    });
    all = planned.length;
    problem = await writeWithUndo(planned, result, {
      progress: (current) => {
        writer = current;
        show(state());
      },
    });
  }
  if (problem === null) return;
  const place = writer.next === undefined ? '' : ` at line ${writer.next.line}`;
  throw new Error(`The import stopped${place}, with ${state()}. Import continues it. ${problem}`);
}
