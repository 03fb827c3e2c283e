import { useEffect, useState } from 'preact/hooks';
import { plan, withLeases } from '../../browse/import/plan.ts';
import { type KeyFile, readKeyFile } from '../../browse/import/read_file.ts';
import { ImportError, type ImportOptions, OPTIONS } from '../../browse/import/source.ts';
import type { Etcd } from '../../client/index.ts';
import { ActionDialog } from '../ui/action_dialog.tsx';
import { Bytes, counted, number } from '../ui/text.tsx';
import { writeWithUndo } from '../write_with_undo.ts';

interface Props {
  readonly file: File;
  /** The open folder, into which the user may put the keys. */
  readonly prefix: Uint8Array;
  readonly close: () => void;
}

/** Shows how it reads a file, asks if that has several meanings, and writes what differs. */
export function ImportFile({ file, prefix, close }: Props) {
  const [options, setOptions] = useState<ImportOptions>({});
  const [isInFolder, setInFolder] = useState(false);
  const [progress, setProgress] = useState('');
  const read = useKeyFile(file, options, isInFolder ? prefix : undefined);
  const keys = read instanceof Error ? null : read;
  const run = async (etcd: Etcd): Promise<null> => {
    await importKeys(etcd, keys as KeyFile, setProgress).finally(() => setProgress(''));
    close();
    return null;
  };
  return (
    <ActionDialog
      title={`Import ${file.name}`}
      action="Import"
      isReady={!!keys}
      {...{ run, close }}
    >
      {read === null && <p>Reading…</p>}
      {keys !== null && <Summary keys={keys} />}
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

function Summary({ keys: { format, entries, notes } }: { readonly keys: KeyFile }) {
  const [first] = entries;
  return (
    <>
      <p>
        This is {OPTIONS.format[format]} with {counted(entries.length, 'key')}.{' '}
        {first !== undefined && (
          <>
            The first is <Bytes bytes={first.key} />.
          </>
        )}
      </p>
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
    void file
      .arrayBuffer()
      .then((bytes) => readKeyFile(new Uint8Array(bytes), file.name, all))
      .catch((error: Error) => error)
      .then((result) => isCurrent && setRead(result));
    return () => {
      isCurrent = false;
    };
  }, [file, options, prefix]);
  return read;
}

/** @throws Error with the reason why the rest was not written */
async function importKeys(etcd: Etcd, keys: KeyFile, show: (text: string) => void): Promise<void> {
  const { entries, lineAt } = keys;
  const planned = await plan(etcd, entries, (count) => {
    show(`${number(count)} of ${counted(entries.length, 'key')} compared`);
  });
  const changes = await withLeases(etcd, planned);
  const same = entries.length - changes.length;
  const all = `${counted(changes.length, 'key')} written`;
  const result = (count: number): string =>
    [
      `${counted(count, 'key')} written`,
      ...(same === 0 ? [] : [`${number(same)} had their value already`]),
      ...(count === changes.length ? [] : [`${number(changes.length - count)} had expired`]),
    ].join(', ');
  let [done, written] = [0, 0];
  const problem = await writeWithUndo(changes, result, (...counts) => {
    [done, written] = counts;
    show(`${number(written)} of ${all}`);
  });
  if (problem === null) return;
  const place = `The import stopped at line ${lineAt(changes[done]?.wanted.at ?? 0)}`;
  throw new Error(`${place}, with ${number(written)} of ${all}. Import continues it. ${problem}`);
}
