import { concatBytes, utf8 } from '../../shared/lib/bytes.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Bytes } from '../ui/text.tsx';

interface Props {
  readonly prefix: Uint8Array;
  readonly close: () => void;
  readonly create: (key: Uint8Array) => void;
}

/** Asks for the rest of the name only: the prefix need not be text. */
export function NewKey({ prefix, close, create }: Props) {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    close();
    create(concatBytes([prefix, utf8(String(fields.get('name')))]));
  };
  return (
    <Dialog title="New key" close={close}>
      <form onSubmit={submit}>
        <label>
          <span>
            Name
            {prefix.length > 0 && (
              <>
                {', after '}
                <code>
                  <Bytes bytes={prefix} />
                </code>
              </>
            )}
          </span>
          <input name="name" class="code" required autofocus />
        </label>
        <p class="muted">A slash begins a folder.</p>
        <div class="buttons">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button type="submit" class="primary">
            Write its value
          </button>
        </div>
      </form>
    </Dialog>
  );
}
