import { Fragment } from 'preact';
import { partsOf } from './key_parts.ts';
import { Bytes, plainText } from './text.tsx';

/** Shows a key, with a note on each piece that a reader could not decode. */
export function KeyName({ of, from }: { readonly of: Uint8Array; readonly from?: number }) {
  return (
    <>
      {partsOf(of, from).map(({ note, bytes }, at) => (
        <Fragment key={at}>
          {note && (
            <span class="key-note" title={plainText(of)}>
              {note}
            </span>
          )}
          <Bytes bytes={bytes} />
        </Fragment>
      ))}
    </>
  );
}

/** The same as text. */
export function keyText(key: Uint8Array): string {
  return partsOf(key)
    .map(({ note, bytes }) => (note ? `(${note}) ` : '') + plainText(bytes))
    .join('');
}
