import { Fragment } from 'preact';
import type { IndexPart } from '../../browse/collections/layout.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { partsOf } from './key_parts.ts';
import { Bytes, plainText, Text } from './text.tsx';

/** Shows a key, and explains each piece that a reader could not decode. */
export function KeyName({ of, from }: { readonly of: Uint8Array; readonly from?: number }) {
  return (
    <>
      {partsOf(of, from).map(({ note, value, bytes }, at) => (
        <Fragment key={at}>
          {note && (
            <span class="key-note" title={plainText(of)}>
              {note}
            </span>
          )}
          {value === undefined ? <Bytes bytes={bytes} /> : <IndexValue value={value} />}
        </Fragment>
      ))}
    </>
  );
}

/** The same as text. */
export function keyText(key: Uint8Array): string {
  return partsOf(key)
    .map(
      ({ note, value, bytes }) =>
        (note ? `(${note}) ` : '') + plainText(value === undefined ? bytes : utf8(`${value}`)),
    )
    .join('');
}

export function IndexValue({ value }: Pick<IndexPart, 'value'>) {
  return (
    <span class={typeof value === 'string' ? 'index-value' : 'index-value literal'}>
      <Text text={`${value}`.trim() ? `${value}` : JSON.stringify(value)} />
    </span>
  );
}
