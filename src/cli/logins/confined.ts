import {
  type ConfinedLogin,
  isConfined,
  type Login,
  type Logins,
  type Profile,
  type SavedHere,
} from './login.ts';
import {
  loginsIn,
  nextOrder,
  type Saved,
  whereOf,
  withLogin,
  withoutLogin,
  withReplaced,
} from './profiles.ts';
import type { Mark, Place } from './project.ts';
import { contains, isOwn } from './ties.ts';

/** The logins of `login --here`: where they count, and how they replace others. */

export function confinedIn(here: readonly SavedHere[], place: Place): ConfinedLogin[] {
  return here.map((it) => ({
    ...it,
    ...whereOf(it.project?.folder ?? null, it.project ?? undefined, place.projectIn),
    typedIn: it.folder,
    hasLeft: () => !isStill(it.mark, place.markOf(it.folder)),
  }));
}

const isSameInode = (was: Mark, is: Mark) =>
  !!was.createdMs && was.createdMs === is.createdMs && was.inode === is.inode;

/** A fresh checkout keeps the login of its path, but another project there does not get it. */
function isStill(was: Mark, is: Mark | null): boolean {
  if (is === null || isSameInode(was, is)) return is !== null;
  const facts = ['account', 'firstCommit', 'origin'] as const;
  return was.worker === is.worker && facts.every((fact) => !was[fact] || was[fact] === is[fact]);
}

/** Unlike `contains`, it accepts the root of the file system, in which containers start. */
export const isWithin = (folder: string, path: string) =>
  contains(folder.replace(/[\\/]$/, ''), path);

/** Those that count in the place, from the nearest folder outwards. */
export function reaching(place: Place, confined: readonly ConfinedLogin[], { current }: Logins) {
  const logins = [...current, ...confined];
  const inner = place.projects.find((at) => at.hasMembers || logins.some((it) => isOwn(at, it)));
  const borders = [place.repository, inner?.folder].flatMap((it) => it ?? []);
  return confined
    .filter(({ folder }) => isWithin(folder, place.folder))
    .filter((it) => borders.every((border) => isWithin(border, it.folder)) && !it.hasLeft())
    .sort((a, b) => b.folder.length - a.folder.length);
}

/** After a logout or a plain login the nearest folder has none, and no outer one steps in. */
export const currentOf = (near: readonly ConfinedLogin[]) =>
  near.find(({ folder, isCurrent }) => isCurrent && folder === near[0]?.folder);

/** The plain logins that a confined one of this name replaces, so that nobody borrows them. */
export function plainLoginsOf({ scopes }: Saved, place: Place, name: string) {
  const project = place.projects.find(({ folder }) => folder === place.folder);
  return loginsIn(scopes, place.projectIn).saved.filter((it) => {
    if (it.name !== name) return false;
    if (it.project && project) return isOwn(project, it);
    return it.typedIn ? it.typedIn === place.folder : !it.project && place.isHome;
  });
}

/** Whether the place is the folder of a project that has a current plain login. */
function hasCurrentPlain({ scopes }: Saved, { folder, projects, projectIn }: Place): boolean {
  const project = projects.find((it) => it.folder === folder);
  return !!project && loginsIn(scopes, projectIn).current.some((it) => isOwn(project, it));
}

export const replacesPlain = (saved: Saved, place: Place, name: string) =>
  hasCurrentPlain(saved, place) || plainLoginsOf(saved, place, name).length > 0;

/** Makes the profile the current one of the place's folder, and of no other. */
export function withConfined(before: Saved, place: Place, name: string, profile: Profile): Saved {
  const { folder, repository, projects } = place;
  // A plain login of another name must not stay current: other folders would go on borrowing it.
  const selected = hasCurrentPlain(before, place)
    ? withLogin(before.scopes, place, name, profile)
    : before.scopes;
  const plain = plainLoginsOf({ ...before, scopes: selected }, place, name);
  const mark = place.markOf(folder) ?? {};
  // A login in a folder that has moved replaces the one at its old path.
  const old = before.here.filter(
    (it) => it.name === name && (it.folder === folder || isSameInode(it.mark, mark)),
  );
  const login: SavedHere = {
    name,
    profile,
    folder,
    mark,
    repository,
    project: projects[0] ?? null,
    // After all plain logins so far, and before the next one of any release.
    order: nextOrder(selected) - 0.5,
    isCurrent: true,
    wasLent: plain.length > 0 || old.some((it) => it.wasLent),
  };
  const others = before.here.filter((it) => !old.includes(it));
  const scopes = plain.reduce(withReplaced, selected);
  return { scopes, here: [...withNoCurrent(others, folder), login] };
}

/** Makes the profile the current one of the place, as a login that other folders may borrow. */
export function withPlain(before: Saved, place: Place, name: string, profile: Profile): Saved {
  const others = before.here.filter((it) => it.folder !== place.folder || it.name !== name);
  const scopes = withLogin(before.scopes, place, name, profile);
  return { scopes, here: withNoCurrent(others, place.folder) };
}

export function afterLogout({ scopes, here }: Saved, login: Login): Saved {
  return {
    scopes: isConfined(login) ? scopes : withoutLogin(scopes, login),
    here: here.filter(({ profile }) => profile !== login.profile),
  };
}

const withNoCurrent = (here: readonly SavedHere[], folder: string) =>
  here.map((it) => (it.folder === folder ? { ...it, isCurrent: false } : it));
