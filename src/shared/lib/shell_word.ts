import { textOrNull, toHex, utf8 } from './bytes.ts';

/**
 * One word of a shell's command line. Invisible characters become escapes, because neither a
 * terminal nor a copy from it keeps them.
 */
export function shellWord(word: string | Uint8Array): string {
  const text = typeof word === 'string' ? word : textOrNull(word);
  if (text === null || /[\p{C}\p{Zl}\p{Zp}]/u.test(text)) {
    return `$'${toHex(typeof word === 'string' ? utf8(word) : word).replace(/../g, '\\x$&')}'`;
  }
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
