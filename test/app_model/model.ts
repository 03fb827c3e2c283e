/** What an app sees, by the manual: "Keys that expire", "Undo and restore" and the adapters. */

export interface Entry {
  readonly value: string;
  readonly metadata?: unknown;
  readonly expiresMs?: number | undefined;
}

export type View = ReadonlyMap<string, Entry>;

/** The cluster after a step of the program. */
export interface Moment {
  readonly revision: number;
  readonly view: View;
  /** The revision of each key. */
  readonly versions: ReadonlyMap<string, number>;
}

/** A TTL counts from the server's time. Different deadlines of a program are hours apart. */
const TOLERANCE_MS = 15 * 60_000;

export function alive(view: View, nowMs: number): Map<string, Entry> {
  return new Map([...view].filter(([, { expiresMs = Infinity }]) => expiresMs > nowMs));
}

export function isSame(a: Entry | undefined, b: Entry | undefined): boolean {
  const apartMs = Math.abs((a?.expiresMs ?? 0) - (b?.expiresMs ?? 0));
  return a?.value === b?.value && a?.metadata === b?.metadata && apartMs < TOLERANCE_MS;
}

/** The view in which these keys are as in another one. */
export function withKeys(view: View, names: readonly string[], other: View): Map<string, Entry> {
  const kept = [...view].filter(([name]) => !names.includes(name));
  return new Map([...kept, ...[...other].filter(([name]) => names.includes(name))]);
}

export function hasChanged(name: string, moments: readonly Moment[]): boolean {
  return new Set(moments.map(({ versions }) => versions.get(name))).size > 1;
}

/** @throws Error with the first key that differs */
export function compare(place: string, seen: View, expected: View): void {
  for (const name of new Set([...seen.keys(), ...expected.keys()])) {
    if (isSame(seen.get(name), expected.get(name))) continue;
    const [is, should] = [seen, expected].map(
      (view) => JSON.stringify(view.get(name)) ?? 'nothing',
    );
    throw new Error(`${place} has ${is} as ${name}, instead of ${should}`);
  }
}
