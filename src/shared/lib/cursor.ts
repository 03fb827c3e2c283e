/**
 * The direction and the last key of a page, safe in a URL. It has no revision: apps hand cursors to
 * their users, who could then read deleted keys, and a compaction would end the list.
 */
export function cursorAfter(key: Uint8Array, isReverse: boolean): string {
  const chars = [Number(isReverse), ...key].map((byte) => String.fromCharCode(byte));
  return btoa(chars.join('')).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** @throws TypeError if the cursor is malformed, or is for the other direction */
export function keyOfCursor(cursor: string, isReverse: boolean): Uint8Array {
  try {
    const chars = atob(cursor.replaceAll('-', '+').replaceAll('_', '/'));
    if (chars.charCodeAt(0) === Number(isReverse)) {
      return Uint8Array.from(chars.slice(1), (char) => char.charCodeAt(0));
    }
  } catch {
    // It is not base64.
  }
  throw wrongCursor();
}

export const wrongCursor = () => new TypeError('the cursor is not for these keys and this order');
