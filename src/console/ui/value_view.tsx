import { useMemo, useState } from 'preact/hooks';
import { textOrNull } from '../../shared/lib/bytes.ts';
import { hexLines, indentJson } from './format.ts';
import { size, Text } from './text.tsx';

/** More would make the page slow; the download has everything. */
const SHOWN_BYTES = 256 * 1024;

export function ValueView({ bytes }: { readonly bytes: Uint8Array }) {
  const [isRaw, setRaw] = useState(false);
  const isLong = bytes.length > SHOWN_BYTES;
  const shown = useMemo(() => {
    const text = textOrNull(bytes);
    if (text === null) return hexLines(bytes.subarray(0, SHOWN_BYTES / 4));
    return isLong ? text.slice(0, SHOWN_BYTES) : text;
  }, [bytes]);
  const indented = useMemo(() => (isLong ? null : indentJson(shown)), [shown]);
  const text = isRaw ? shown : (indented ?? shown);
  return (
    <div class="value">
      {indented !== null && (
        <label class="raw">
          <input
            type="checkbox"
            checked={isRaw}
            onChange={(event) => setRaw(event.currentTarget.checked)}
          />{' '}
          As stored
        </label>
      )}
      {bytes.length === 0 ? (
        <p class="muted">The value is empty.</p>
      ) : (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
        <pre tabIndex={0}>
          <Text text={text} />
        </pre>
      )}
      {isLong && (
        <p class="muted">This is the beginning of {size(bytes.length)}. The download has all.</p>
      )}
    </div>
  );
}
