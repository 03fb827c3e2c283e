import { utf8 } from './bytes.ts';

/** Compares all bytes, so that the duration reveals only whether the lengths are equal. */
export function equalInConstantTime(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  // The Workers runtime has a primitive for this; Node does not.
  if ('timingSafeEqual' in crypto.subtle) return crypto.subtle.timingSafeEqual(a, b);
  let difference = 0;
  for (let i = 0; i < a.length; i++) difference |= (a[i] ?? 0) ^ (b[i] ?? 0);
  return difference === 0;
}

/** Compares two secrets in a time that may reveal only the length. */
export function equalSecrets(given: string, expected: string): boolean {
  return equalInConstantTime(utf8(given), utf8(expected));
}
