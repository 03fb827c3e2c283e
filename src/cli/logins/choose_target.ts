import { basename, sep } from 'node:path';
import type { RunningDev } from '../dev_server.ts';
import { hasEndpoint, isSameTarget, type Login, type Logins } from './login.ts';
import type { Project } from './project.ts';

/** The one rule for the deployment that a command reaches. It reads nothing but its arguments. */

/** Where a command runs. */
export interface Place {
  readonly folder: string;
  readonly repository: string | null;
  /** The user's home contains most projects, so a login there says nothing about any of them. */
  readonly isHome?: boolean;
  /** Those that contain the folder, from the nearest one to the first with members. */
  readonly projects: readonly Project[];
}

/** Flags, or their variables. */
export interface Flags {
  readonly endpoints?: readonly string[];
  readonly profile?: string | null;
  readonly isLocal?: boolean;
  readonly isRemote?: boolean;
}

export interface Facts {
  readonly place: Place;
  /** A command that names its endpoints works although the file of the logins is damaged. */
  readonly logins: () => Logins;
  /** The preferred one first. */
  readonly devs: readonly RunningDev[];
}

export interface Doubt {
  readonly problem: string;
  readonly choices: readonly Login[];
}

export type Choice =
  /** Those of the flag, or etcd's default. */
  | { readonly kind: 'endpoints' }
  /** `dev` is null if none runs in the folder. */
  | { readonly kind: 'dev'; readonly folder: string; readonly dev: RunningDev | null }
  /** With a doubt, the command may only read. */
  | { readonly kind: 'login'; readonly login: Login; readonly doubt?: Doubt }
  | { readonly kind: 'refusal'; readonly doubt: Doubt; readonly dev?: RunningDev }
  | { readonly kind: 'unknown profile' };

export function chooseTarget(flags: Flags, { place, logins, devs }: Facts): Choice {
  const { endpoints = [], profile: name = null, isLocal, isRemote } = flags;
  if (name !== null && !isLocal) return namedLogin(name, endpoints, place, logins());
  const isGiven = endpoints.length > 0 && !isLocal;
  const usable = devs.filter(
    ({ server }) => !isRemote && (!isGiven || server?.url === endpoints.join()),
  );
  for (const project of place.projects.length > 0 ? place.projects : [null]) {
    const { folder } = project ?? place;
    const here = usable.filter((dev) => dev.folder === folder);
    const dev = here.find(({ server }) => server !== null) ?? here[0];
    if (dev) return { kind: 'dev', folder, dev };
    // A Worker with a login of its own does not belong to the project around it.
    if (!isLocal && !isGiven && project && ownOf(project, logins().current).length > 0) break;
  }
  if (isLocal) return { kind: 'dev', folder: (place.projects[0] ?? place).folder, dev: null };
  // The password of the current profile must not go to other endpoints.
  if (isGiven) return { kind: 'endpoints' };
  const choice = currentLogin(place, logins());
  if (choice.kind !== 'login') return choice;
  const dev = usable.find((each) => mayBeMeant(each, place, choice.login));
  if (dev === undefined) return choice;
  const doubt = { problem: `edgetcd dev runs in ${dev.folder}`, choices: [choice.login] };
  return { kind: 'refusal', doubt, dev };
}

/** Whether a `dev` in another folder competes with the login. */
function mayBeMeant({ folder }: RunningDev, place: Place, { project }: Login): boolean {
  if (place.projects.some((each) => each.folder === project?.folder)) return false;
  if (folder === project?.folder && place.projects.length > 0) return true;
  return contains(folder, place.folder) && !place.projects.at(-1)?.hasMembers;
}

function currentLogin(place: Place, { saved, current }: Logins): Choice {
  const choice = among(current, place, saved);
  if (choice === null) return { kind: 'endpoints' };
  if (choice.kind === 'login' && !choice.doubt && choice.login.isReplaced) {
    const problem = 'a later login in this project may have replaced the current profile';
    return { ...choice, doubt: { problem, choices: [choice.login] } };
  }
  const home = place.projects.at(-1);
  if (choice.kind !== 'login' || choice.login.project !== null || !home?.hasMembers) return choice;
  const owners = saved.filter(
    (it) =>
      it.project !== null &&
      (it.project.hasMembers || !isNeighbor(it, home)) &&
      hasEndpoint(choice.login.profile, it.profile.endpoints),
  );
  if (choice.doubt || owners.length === 0 || ownOf(home, owners).length > 0) return choice;
  const problem = "the current profile is another project's";
  return { ...choice, doubt: { problem, choices: owners } };
}

/** Many projects have a `prod`, so that name alone never leads from one project to another. */
function namedLogin(
  name: string,
  endpoints: readonly string[],
  place: Place,
  { saved, current }: Logins,
): Choice {
  const named = saved.filter((login) => login.name === name);
  if (named.length === 0) return { kind: 'unknown profile' };
  const given = named.filter(({ profile }) => hasEndpoint(profile, endpoints));
  const [first] = given;
  if (first) {
    // Logins of one URL may differ in their cluster or their user.
    const near = among(given, place, saved);
    return { kind: 'login', login: near?.kind === 'login' ? near.login : first };
  }
  // A project that has selected this name does not mean that of another repository.
  const [here] = place.projects;
  const isSelected = here && current.some((it) => it.name === name && isIn(here, it));
  const meant = named.filter((it) => !isSelected || !it.project || isNeighbor(it, here));
  const choice = among(meant, place, saved);
  if (choice !== null) return choice;
  const tellsWorker = ({ project }: Login) => `-${name}-`.includes(`-${project?.worker}-`);
  if (named.every(tellsWorker)) return agreed(named, place);
  return doubtful(named, place, `the profile ${name} belongs to another project`);
}

/** @returns null if all candidates belong to other projects */
function among(candidates: readonly Login[], place: Place, saved: readonly Login[]): Choice | null {
  const common = candidates.filter(({ project }) => project === null);
  for (const project of place.projects) {
    const own = ownOf(project, candidates);
    if (own.length === 0) continue;
    // Release 0.5.0 has recorded no order, and has taken only a login of this very folder.
    const isSure = own.some((it) => isIn(project, it));
    const mayBeLater = ({ order }: Login) =>
      own.every((it) => it.order < order || (it.order === order && !isSure));
    // Every release takes a cluster that is both the project's and the common one.
    const isCommon = common.some((it) =>
      own.some((each) => isSameTarget(each.profile, it.profile)),
    );
    const rivals = candidates.filter(
      (it) =>
        mayBeLater(it) &&
        !(isCommon && isUnplaced(it)) &&
        isRival(it, project, ownOf(project, saved)),
    );
    return agreed([...new Set([...own, ...rivals])], place);
  }
  const home = place.projects.at(-1);
  if (!home?.hasMembers) {
    const others = candidates.filter((it) => !common.some((each) => outranks(each, it, place)));
    return latestOf(others, place);
  }
  const kin = candidates.filter((login) => mayBeOf(home, login));
  const neighbors = candidates.filter((login) => isNeighbor(login, home));
  const ofApps = neighbors.filter(({ project }) => !project?.hasMembers);
  if (common.length > 0) {
    // The common login may be as old as a script that logs in at another Worker of the repository.
    const rivals = place.repository === null ? ofApps : neighbors;
    return latestOf([...new Set([...common, ...rivals, ...kin])], place);
  }
  if (kin.length === 0) return latestOf(ofApps, place);
  return doubtful([...new Set([...ofApps, ...kin])], place, 'the login may be of another project');
}

/**
 * Release 0.5.0 has recorded no order, and has taken the common login outside of projects. Outside
 * of all repositories, nothing suggests that a project in one was meant instead.
 */
function outranks(common: Login, { order, project, isGone }: Login, place: Place): boolean {
  return order === common.order && !isGone && !!project?.repository && place.repository === null;
}

/**
 * Whether a script may have logged in elsewhere in the repository, or before it has made this
 * clone, and then come here.
 * @param own the project's logins, which know where the repository was before a move
 */
function isRival(login: Login, here: Project, own: readonly Login[]): boolean {
  const { project, profile, repository, typedIn } = login;
  if (project !== null) {
    // Release 0.5.0 may have saved it in this project, between two of its moves.
    if (isUnplaced(login)) return !own.some((it) => isIn(here, it));
    const isOther = project.hasMembers !== here.hasMembers;
    return isOther && here.repository !== null && isNeighbor(login, here);
  }
  const moved = own.filter(({ isGone }) => isGone);
  // Between two moves, the repository may have had any name.
  const isRenamed = moved.some((it) => it.project?.repository !== here.repository);
  if (isNested(here) && isRenamed && repository !== null) return true;
  if (repository === undefined) return own.some((each) => isSameTarget(each.profile, profile));
  if (own.every((it) => !it.isGone && it.project?.folder !== here.folder)) return true;
  if (repository !== null) return [here, ...moved].some((it) => it.repository === repository);
  // Without git, only a folder around the project is known to belong to it.
  return [here, ...moved.map((it) => it.project)].some(
    (it) => it?.repository === null && typedIn !== undefined && contains(typedIn, it.folder),
  );
}

/** Release 0.5.0 has recorded only its folder, which is gone, so it may be any project's. */
function isUnplaced({ project, isGone }: Login): boolean {
  return isGone && project?.worker === undefined;
}

/** Whether the login was saved in the project's present folder. */
function isIn(here: Project, { project, isGone }: Login): boolean {
  return project?.folder === here.folder && !isGone;
}

/** Whether its repository has other folders, in which the owner may have logged in. */
function isNested({ repository, folder }: Project): boolean {
  return repository !== null && repository !== folder;
}

/** Whether the login's project is in the same repository, or both are in none. */
function isNeighbor({ project, isGone }: Login, here: Project): boolean {
  if (project?.repository === here.repository) return true;
  return isGone && project?.firstCommit !== undefined && project.firstCommit === here.firstCommit;
}

/** For a folder without a login of its own. */
function latestOf(candidates: readonly Login[], place: Place): Choice | null {
  const { folder } = place;
  const [latest] = byOrder(candidates);
  if (latest === undefined) return null;
  // A login outside of projects counts everywhere, so no project is nearer than it.
  const isFarther = ({ project }: Login) =>
    latest.project === null ||
    (project !== null &&
      sharedDepth(project.folder, folder) < sharedDepth(latest.project.folder, folder));
  return agreed(
    byOrder(candidates).filter((it) => it.order === latest.order || !isFarther(it)),
    place,
  );
}

/** The first of these logins, if all have the same target. */
function agreed(logins: readonly Login[], place: Place): Choice {
  const [login] = logins;
  if (login && logins.every(({ profile }) => isSameTarget(profile, login.profile))) {
    return { kind: 'login', login };
  }
  return doubtful(logins, place, 'several logins may be meant in this folder');
}

/** A read goes to the latest login, if that is known. Those of other repositories come last. */
function doubtful(choices: readonly Login[], place: Place, problem: string): Choice {
  const doubt = { problem, choices };
  const likely = choices.every((it) => it.isGone)
    ? choices
    : choices.filter((it) => !isUnplaced(it));
  const near = likely.filter(({ project }) => !project || project.repository === place.repository);
  const [login, next] = byOrder(near.length > 0 ? near : likely);
  const isKnown = login && (login.project === null || login.order !== next?.order);
  return isKnown ? { kind: 'login', login, doubt } : { kind: 'refusal', doubt };
}

/** The latest first, and of equals the one outside of projects. */
function byOrder(logins: readonly Login[]): Login[] {
  return logins.toSorted((a, b) => b.order - a.order || +!!a.project - +!!b.project);
}

/** The logins in the project's folder; if it has none, those of its clones and earlier folders. */
function ownOf(project: Project, logins: readonly Login[]): Login[] {
  const here = logins.filter((login) => login.project?.folder === project.folder);
  if (here.some(({ isGone }) => !isGone)) return here;
  const elsewhere = byOrder(logins.filter((login) => isOf(project, login)));
  // The Worker in this folder may only have got another name.
  return elsewhere.length > 0 ? elsewhere : here;
}

/** Whether the login was saved in this project, wherever its folder was. */
export function isOf(here: Project, { project, isGone }: Login): boolean {
  if (project === null) return false;
  if (project.folder === here.folder && !isGone) return true;
  // Release 0.5.0 has recorded only the folder.
  if (project.worker === undefined) {
    return isGone && [here.worker, basename(here.folder)].includes(basename(project.folder));
  }
  const agrees = (fact: 'account' | 'firstCommit') =>
    project[fact] === undefined || here[fact] === undefined || project[fact] === here[fact];
  return project.worker === here.worker && agrees('account') && agrees('firstCommit');
}

function mayBeOf(here: Project, { project, isGone }: Login): boolean {
  if (project === null) return false;
  return project.worker === undefined ? isGone : project.worker === here.worker;
}

function contains(folder: string, path: string): boolean {
  return sharedDepth(folder, path) === folder.split(sep).length;
}

/** The number of folders with which both paths begin. */
function sharedDepth(path: string, other: string): number {
  const [names, others] = [path.split(sep), other.split(sep)];
  const at = names.findIndex((name, i) => name !== others[i]);
  return at < 0 ? names.length : at;
}
