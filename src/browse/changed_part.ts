/** Where two texts differ. The console and the command line show a change from there. */

/** So much of the common beginning shows a reader where the difference is. */
const SAME_CHARACTERS = 16;
/** A longer word is divided. */
const WORD_CHARACTERS = 24;

export interface FirstDifference {
  /** The beginning of the first word that differs. */
  readonly start: number;
  /** Where to begin both texts, a little before that word. */
  readonly from: number;
}

export function firstDifference(a: string, b: string): FirstDifference {
  let length = 0;
  while (length < Math.min(a.length, b.length) && a[length] === b[length]) length++;
  const start = wholeWords(length, (at) => isDivided(a, at) || isDivided(b, at));
  return { start, from: characterStart(a, Math.max(0, start - SAME_CHARACTERS)) };
}

/** The length of the common end, which does not begin inside a word. */
export function commonEnd(a: string, b: string): number {
  let length = 0;
  while (length < Math.min(a.length, b.length) && a.at(-length - 1) === b.at(-length - 1)) length++;
  return wholeWords(length, (at) => isDivided(a, a.length - at) || isDivided(b, b.length - at));
}

/** This place, or the one before it if it is between the two halves of a character. */
export function characterStart(text: string, at: number): number {
  return (text.codePointAt(at - 1) ?? 0) > 0xffff ? at - 1 : at;
}

/** Shortens a common part until it divides no word. */
function wholeWords(length: number, dividesWord: (length: number) => boolean): number {
  for (let at = length; length - at <= WORD_CHARACTERS; at--) {
    if (at === 0 || !dividesWord(at)) return at;
  }
  return length;
}

/** Whether this place is inside a word, or between the two halves of a character. */
function isDivided(text: string, at: number): boolean {
  const around = text.slice(Math.max(0, at - 1), at + 1);
  return /^[\p{L}\p{N}\p{M}_.-]{2}$/u.test(around) || characterStart(text, at) < at;
}
