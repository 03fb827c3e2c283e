/** Revisions, with both ends. */
export interface Span {
  readonly first: number;
  readonly last: number;
}

/** The fewest spans that have exactly these revisions, in ascending order. */
export function spansOf(revisions: Iterable<number>): Span[] {
  const spans: { first: number; last: number }[] = [];
  for (const revision of [...revisions].sort((a, b) => a - b)) {
    const span = spans.at(-1);
    if (span && revision <= span.last + 1) span.last = revision;
    else spans.push({ first: revision, last: revision });
  }
  return spans;
}

/** From the first of some ascending spans to the last. */
export function hullOf(spans: readonly Span[]): Span {
  return { first: spans[0]?.first ?? 0, last: spans.at(-1)?.last ?? 0 };
}

/** `42..57,60` */
export function spansText(spans: readonly Span[]): string {
  return spans.map(({ first, last }) => (first === last ? first : `${first}..${last}`)).join();
}

/** @returns null unless the text has ascending spans */
export function parseSpans(text: string): Span[] | null {
  const spans = text.split(',').map((part) => {
    const [, from, to = from] = /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(part) ?? [];
    return { first: Number(from), last: Number(to) };
  });
  const ascends = ({ first, last }: Span, at: number) =>
    first > (spans[at - 1]?.last ?? 0) && first <= last;
  return spans.every(ascends) ? spans : null;
}
