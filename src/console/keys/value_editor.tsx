import { useMemo, useRef, useState } from 'preact/hooks';
import { indexWarning } from '../../browse/collections/indexes.ts';
import { readRecord } from '../../browse/records.ts';
import type { messages } from '../../client/index.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import { editOf } from '../../shared/records/record.ts';
import { usedClient } from '../connection.ts';
import type { TextEditor } from '../editor/editor.ts';
import { TextPane } from '../editor/text_pane.tsx';
import { brokenJson, indentJson, jsonFault } from '../ui/format.ts';
import { notify } from '../ui/notices.tsx';
import { number } from '../ui/text.tsx';
import { writeProblemOf, writeWithUndo } from '../write_with_undo.ts';
import { draftOf, keepDraft } from './drafts.ts';
import { useIndexWarning } from './use_index_warning.tsx';

interface Props {
  readonly name: Uint8Array;
  /** The key as it is now; null: there is no such key. */
  readonly current: messages.KeyValue | null;
  readonly close: () => void;
}

export function ValueEditor(props: Props) {
  const { isDone, notice } = useIndexWarning((etcd) => indexWarning(etcd, props.name));
  return (
    <>
      {notice}
      {isDone && <Editor {...props} />}
    </>
  );
}

/**
 * Edits a value. It is saved only if the key is still as the user saw it. Otherwise the user sees
 * both versions, and saves one that takes account of both.
 */
function Editor(props: Props) {
  const editing = useEditing(props);
  const { base, text, isComparing, isBusy, changed, ready, save, compare } = editing;
  const { current } = props;
  const isOutdated = revisionOf(current) !== revisionOf(base);
  const label = 'Your version';
  const compared = {
    before: textIn(base),
    after: text,
    labels: ['Their version', label] as const,
    changed,
    save,
  };
  return (
    // What the user typed during the write would be lost.
    <div class="value-editor" inert={isBusy}>
      {isOutdated && (
        <div class="problem" role="alert">
          <p>
            {current === null ? 'Somebody has deleted this key' : 'Somebody has changed this key'}{' '}
            since you began. Your text is kept, and nothing is overwritten.
          </p>
          <button type="button" class="primary" onClick={compare}>
            Show both
          </button>
        </div>
      )}
      {isComparing && (
        <div class="versions muted">
          <span>Their version, revision {number(revisionOf(base))}</span>
          <span>{label}, which you can change</span>
        </div>
      )}
      <TextPane
        key={`${isComparing} ${revisionOf(base)}`}
        {...(isComparing ? { compare: compared } : { edit: { text, label, save, changed } })}
        ready={ready}
      />
      <Ending editing={editing} canSave={!isBusy && !isOutdated} />
    </div>
  );
}

interface EndingProps {
  readonly editing: ReturnType<typeof useEditing>;
  readonly canSave: boolean;
}

function Ending({ editing: { text, fault, indent, discard, save }, canSave }: EndingProps) {
  return (
    <>
      {fault !== null && (
        <p class="error" role="status">
          This is not valid JSON, so programs that expect JSON will fail: {fault}
        </p>
      )}
      <div class="buttons">
        {/^\s*[[{]/.test(text) && (
          <button type="button" class="quiet" onClick={indent}>
            Indent JSON
          </button>
        )}
        <button type="button" onClick={discard}>
          Discard
        </button>
        <button
          type="button"
          class={fault === null ? 'primary' : 'danger'}
          disabled={!canSave}
          onClick={save}
        >
          {fault === null ? 'Save' : 'Save anyway'}
        </button>
      </div>
    </>
  );
}

/** @returns why the value was not saved, or null */
async function saveValue(
  key: Uint8Array,
  base: messages.KeyValue | null,
  text: string,
): Promise<string | null> {
  // The base may come from an event, which has no metadata.
  const record = base && (await readRecord(usedClient(), key));
  const before = revisionOf(record) === revisionOf(base) ? record : base;
  return writeWithUndo([editOf(key, before, utf8(text))], 'Saved');
}

/** The text that the user types, and the version of the key on which it is based. */
function useEditing({ name, current, close }: Props) {
  const draft = useMemo(() => draftOf(name), []);
  const [base, setBase] = useState(draft === null ? current : draft.base);
  const [isComparing, setComparing] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const editor = useRef<TextEditor | null>(null);
  const text = useRef(draft?.text ?? textIn(base));
  const [fault, setFault] = useState(() => brokenJson(textIn(base), text.current));

  const keep = (on: messages.KeyValue | null): void => {
    text.current = editor.current?.text() ?? text.current;
    keepDraft(name, { text: text.current, base: on });
    setFault(brokenJson(textIn(on), text.current));
  };
  const save = async (): Promise<void> => {
    keep(base);
    setBusy(true);
    const problem = await saveValue(name, base, text.current).catch(writeProblemOf);
    setBusy(false);
    if (problem !== null) return notify(problem, null, true);
    keepDraft(name, null);
    close();
  };
  return {
    ...{ base, isComparing, isBusy, fault, text: text.current },
    changed: () => keep(base),
    save: () => void save(),
    ready: (opened: TextEditor) => {
      editor.current = opened;
      opened.focus();
    },
    /** From here on the user edits a version that takes account of the current one. */
    compare: () => {
      keep(current);
      setBase(current);
      setComparing(true);
    },
    indent: () => {
      if (editor.current === null) return;
      const typed = editor.current.text();
      const indented = indentJson(typed);
      if (indented !== null) editor.current.replace(indented);
      else
        notify(`This is no JSON: ${jsonFault(typed) ?? 'it has neither { } nor [ ]'}`, null, true);
    },
    discard: () => {
      keepDraft(name, null);
      close();
    },
  };
}

function revisionOf(kv: messages.KeyValue | null): number {
  return kv?.modRevision ?? 0;
}

function textIn(kv: messages.KeyValue | null): string {
  return kv === null ? '' : textOf(kv.value);
}
