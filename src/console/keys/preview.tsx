import { useState } from 'preact/hooks';
import type { Entry } from '../../browse/folders.ts';
import { textOrNull } from '../../shared/lib/bytes.ts';
import { size, Text } from '../ui/text.tsx';
import { useReading } from '../ui/use_data.ts';

/** A row that only scrolls past reads nothing. */
const RESTING_MS = 150;
const CHARACTERS_MAX = 80;

/** A change of a key makes a new entry. */
const previews = new WeakMap<Entry, string>();

export function keepPreview(entry: Entry, value: Uint8Array): void {
  const text = textOrNull(value)?.slice(0, 4 * CHARACTERS_MAX);
  // A slice would keep the whole value in memory.
  const start = text && Array.from(text.replace(/\s+/g, ' ')).slice(0, CHARACTERS_MAX).join('');
  previews.set(entry, start ?? size(value.length));
}

/** The beginning of a value. A folder lists only names, so each row in view reads its own. */
export function Preview({ entry }: { readonly entry: Entry }) {
  const [, redraw] = useState({});
  useReading(
    (etcd, signal) => {
      if (previews.has(entry)) return;
      const read = async (): Promise<void> => {
        // This kind of read wakes no other member.
        const request = { key: entry.name, serializable: true };
        const [kv] = (await etcd.call('/v3/kv/range', request, { signal })).kvs;
        if (kv === undefined || kv.modRevision !== entry.kv?.modRevision) return;
        keepPreview(entry, kv.value);
        redraw({});
      };
      // The row works without it, and the key's own pane reports a problem.
      const timer = setTimeout(() => read().catch(() => {}), RESTING_MS);
      signal.addEventListener('abort', () => clearTimeout(timer));
    },
    [entry],
  );
  return (
    <span class="muted preview">
      <Text text={previews.get(entry) ?? ''} />
    </span>
  );
}
