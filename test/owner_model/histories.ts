import { app, type Folder, Machine, moved, store } from './machine.ts';

/** All short histories of logins and moves on one machine. */

/** The folders of one group belong together, and those of two groups are unrelated. */
const GROUPS = {
  shop: ['/me/shop'],
  acme: ['/acme/api', '/clone/api'],
  globex: ['/globex/api'],
  site: ['/me/site'],
  repo: ['/repo', '/repo/apps/store', '/repo/apps/web'],
  home: ['/me'],
};
export const PLACES = Object.values(GROUPS).flat();
export const OUTSIDE = ['/me', '/repo'];
const MOVABLE = ['/acme/api', '/globex/api', '/repo'];

export const groupOf = (place: string) =>
  Object.values(GROUPS).find((places) => places.includes(place));

function foldersOf(hasGit: boolean): Record<string, Folder> {
  const git = (firstCommit: string) => (hasGit ? { firstCommit } : {});
  return {
    '/me': {},
    '/me/shop': store('shop', git('shop')),
    '/acme/api': store('api', git('acme')),
    '/clone/api': store('api', git('acme')),
    '/globex/api': store('api', git('globex')),
    '/me/site': { ...app('site', 'api'), ...git('site') },
    '/repo': git('repo'),
    '/repo/apps/store': store('store'),
    '/repo/apps/web': app('web', 'store'),
  };
}

/** A login as `prod` at the URL, or without one a move. A place is named by its first path. */
export interface Event {
  readonly place: string;
  readonly url?: string;
  /** With `--here`. */
  readonly isHere?: boolean;
}

/** Each login is at a new cluster, or at that of an earlier one. */
export function* histories(length: number, before: readonly Event[] = []): Generator<Event[]> {
  yield [...before];
  if (before.length === length) return;
  const urls = new Set([...before.flatMap(({ url }) => url ?? []), `url${before.length}`]);
  const logins = PLACES.flatMap((place) => [...urls].map((url) => ({ place, url })));
  for (const event of [...logins, ...MOVABLE.map((place) => ({ place }))]) {
    yield* histories(length, [...before, event]);
  }
}

/** The history with `--here` on each choice of its logins, but at least one. */
export function withHere(history: readonly Event[]): Event[][] {
  let all: Event[][] = [[]];
  for (const event of history) {
    const ways = event.url ? [event, { ...event, isHere: true }] : [event];
    all = all.flatMap((before) => ways.map((it) => [...before, it]));
  }
  return all.slice(1);
}

export function replay(history: readonly Event[], hasGit: boolean) {
  const machine = new Machine(foldersOf(hasGit));
  let paths = PLACES;
  const pathOf = (place: string) => paths[PLACES.indexOf(place)] ?? place;
  for (const { place, url, isHere } of history) {
    const path = pathOf(place);
    machine.do(url ? `${isHere ? 'here' : 'login'} ${path} ${url}` : `move ${path} ${path}2`);
    if (!url) paths = paths.map((each) => moved(each, path, `${path}2`));
  }
  return { machine, pathOf };
}
