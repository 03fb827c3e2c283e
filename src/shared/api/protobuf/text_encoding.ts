import { configureTextEncoding } from '@bufbuild/protobuf/wire';
import { textOf, utf8 } from '../../lib/bytes.ts';
import { wellFormed } from '../json/text.ts';

/**
 * The protobuf library's own decoder drops a byte order mark at the start of a string, which would
 * change v2 values and user names. Every generated file imports this one, so it takes effect before
 * any message is decoded.
 */
configureTextEncoding({
  encodeUtf8: (text) => utf8(text) as Uint8Array<ArrayBuffer>,
  decodeUtf8: textOf,
  checkUtf8: (text) => wellFormed(text) === text,
});
