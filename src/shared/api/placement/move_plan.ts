import type { Jurisdiction } from './jurisdiction.ts';
import type { HostLocation } from './location.ts';
import { isLastInUrl, locationInUrl, nameInUrl, objectUrl, replacedInUrl } from './peer_url.ts';

/**
 * A move replaces voters, one at a time, by new ones in a location. Its plan is in the peer URL of
 * the newest member: `do://oc-4?location=oc&replaces=m1+m2+m3`. So the plan is in the log and in
 * every snapshot, and each step that changes the members also changes what remains to be done.
 * A cancellation appends `&last`. It keeps the names, which show whether a voter has made way.
 */

export interface Listed {
  readonly url: string;
  readonly isLearner: boolean;
}

/** What the leader does next. */
export type MoveStep<M> = { readonly newcomer: M; readonly location: string } & (
  | { readonly kind: 'promote' }
  /** One of these voters makes way for the newcomer: the first, unless another one has failed. */
  | { readonly kind: 'remove'; readonly voters: readonly M[] }
  /** The next newcomer takes over the rest of the plan. */
  | { readonly kind: 'add'; readonly url: string }
  /** The member that had the plan before the newcomer gives it up. */
  | { readonly kind: 'release'; readonly member: M }
  | { readonly kind: 'finish' }
);

/** Null if no move is under way. */
export function nextMoveStep<M extends Listed>(members: readonly M[]): MoveStep<M> | null {
  const [newcomer, earlier] = members
    .filter(({ url }) => replacedInUrl(url).length > 0)
    .sort((a, b) => replacedInUrl(a.url).length - replacedInUrl(b.url).length);
  if (newcomer === undefined) return null;
  const move = { newcomer, location: locationInUrl(newcomer.url) ?? '' };
  if (earlier !== undefined) return { ...move, kind: 'release', member: earlier };
  if (newcomer.isLearner) return { ...move, kind: 'promote' };
  const names = replacedInUrl(newcomer.url);
  const voters = names.flatMap((name) => members.filter(({ url }) => nameInUrl(url) === name));
  if (voters.length === names.length) return { ...move, kind: 'remove', voters };
  if (voters.length === 0 || isLastInUrl(newcomer.url)) return { ...move, kind: 'finish' };
  const rest = voters.map(({ url }) => nameInUrl(url));
  return { ...move, kind: 'add', url: newcomerUrl(members, move.location, rest) };
}

/**
 * The URL of the next new member. An object stays where it was created, so the name contains the
 * location. Its number is above those of all members, so no voter gets the name of an earlier one.
 */
export function newcomerUrl(
  members: readonly Listed[],
  location: string,
  replaced: readonly string[],
): string {
  const numbers = members.map(({ url }) => Number(/\d{1,9}$/.exec(nameInUrl(url))?.[0] ?? 0));
  const name = `${location}-${Math.max(members.length, ...numbers) + 1}`;
  return objectUrl(name, location, replaced);
}

/** The same URL without a plan, or with a shorter one. */
export function withReplaced(url: string, replaced: readonly string[]): string {
  return objectUrl(nameInUrl(url), locationInUrl(url), replaced);
}

/** The locations that lie in a jurisdiction. */
export function locationsIn(jurisdiction: Jurisdiction): readonly HostLocation[] {
  return jurisdiction === 'eu' ? ['weur', 'eeur'] : ['wnam', 'enam'];
}
