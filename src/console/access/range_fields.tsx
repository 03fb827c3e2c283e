import { useState } from 'preact/hooks';
import { singleKey } from '../../browse/access.ts';
import { type KeyRange, keysWith } from '../../browse/keys.ts';
import { EMPTY_BYTES, utf8 } from '../../shared/lib/bytes.ts';

type Choice = 'key' | 'prefix' | 'all';

interface Props {
  readonly initial: Choice;
  /** Gets what the fields say; null: the key is missing. */
  readonly changed: (range: KeyRange | null) => void;
}

/** Fields for one key, the keys with a prefix, or all keys. */
export function RangeFields({ initial, changed }: Props) {
  const [choice, setChoice] = useState(initial);
  const [text, setText] = useState('');
  const show = (choice: Choice, text: string): void => {
    setChoice(choice);
    setText(text);
    changed(rangeOf(choice, text));
  };
  return (
    <>
      <select
        aria-label="Which keys"
        value={choice}
        onChange={(event) => show(event.currentTarget.value as Choice, text)}
      >
        <option value="key">the key</option>
        <option value="prefix">keys that begin with</option>
        <option value="all">all keys</option>
      </select>
      {choice !== 'all' && (
        <input
          class="code"
          aria-label="Key"
          placeholder={choice === 'key' ? 'config/color' : 'config/'}
          value={text}
          onInput={(event) => show(choice, event.currentTarget.value)}
        />
      )}
    </>
  );
}

function rangeOf(choice: Choice, text: string): KeyRange | null {
  if (choice === 'all') return keysWith(EMPTY_BYTES);
  if (text === '') return null;
  return choice === 'key' ? singleKey(utf8(text)) : keysWith(utf8(text));
}
