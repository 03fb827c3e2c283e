import { userOf } from '../../client/transport/tokens.ts';
import { DEFAULT_CLUSTER } from '../../shared/api/printed_command.ts';
import type { RunningDev } from '../dev_server.ts';
import { hasEndpoint, isSameTarget, type Login, type Logins } from './login.ts';
import type { Place } from './project.ts';
import {
  competes,
  contains,
  hasReplaced,
  isClone,
  isNear,
  isOwn,
  isTied,
  mayBeAppOf,
  mayBeBound,
  mayBeOf,
  nameOf,
  ofBoundWorkers,
} from './ties.ts';

/** The one rule for the deployment that a command reaches. It reads nothing but its arguments. */

/** Flags, or their variables. */
export interface Flags {
  readonly endpoints?: readonly string[];
  readonly profile?: string | null;
  readonly cluster?: string | undefined;
  readonly isLocal?: boolean;
  readonly isRemote?: boolean;
}

export interface Facts {
  readonly place: Place;
  /** A command that names its endpoints works although the file of the logins is damaged. */
  readonly logins: () => Logins;
  /** Those in the folders, and all others of the user. The preferred one comes first. */
  readonly devs: (folders: readonly string[]) => readonly RunningDev[];
}

export type Choice =
  /** Those of the flag, or etcd's default. */
  | { readonly kind: 'endpoints' }
  /** `dev` is null if none runs in the folder. */
  | { readonly kind: 'dev'; readonly folder: string; readonly dev: RunningDev | null }
  /** The spares are for the same cluster, in case it rejects the login. */
  | { readonly kind: 'login'; readonly login: Login; readonly spares: readonly Login[] }
  | { readonly kind: 'refusal'; readonly choices: readonly Login[]; readonly dev?: RunningDev }
  | { readonly kind: 'unknown profile' };

/** The logins that a folder may use, and those that can only make its commands refuse. */
type Candidates = { readonly usable: readonly Login[]; readonly rivals: Login[] };

export function chooseTarget(flags: Flags, facts: Facts): Choice {
  const { endpoints = [], profile: name = null, isLocal, isRemote } = flags;
  const { place, logins } = facts;
  if (name !== null && !isLocal) return namedLogin(name, flags, facts);
  const isGiven = endpoints.length > 0 && !isLocal;
  for (const project of place.projects.length > 0 ? place.projects : [null]) {
    const { folder } = project ?? place;
    const here = (isRemote ? [] : facts.devs([folder])).filter(
      (it) => it.folder === folder && (!isGiven || it.server?.url === endpoints.join()),
    );
    const dev = here.find(({ server }) => server !== null) ?? here[0];
    if (dev) return { kind: 'dev', folder, dev };
    // A Worker with a login of its own does not belong to the project around it.
    if (!isLocal && !isGiven && project === nearestWith(logins().current, place)) break;
  }
  if (isLocal) return { kind: 'dev', folder: (place.projects[0] ?? place).folder, dev: null };
  // The password of the current profile must not go to other endpoints.
  if (isGiven) return { kind: 'endpoints' };
  const { usable, rivals } = candidatesOf(logins().current, facts);
  if (usable.some(({ project }) => !project)) rivals.push(...lastTypedIn(place, logins()));
  const choices = [...usable, ...rivals];
  const dev = isRemote || choices.length === 0 ? undefined : devOfLenders(usable, facts);
  if (dev || areForeign(usable, facts)) return { kind: 'refusal', choices, ...(dev && { dev }) };
  return choices.length > 0 ? agreed({ usable, rivals }, flags) : { kind: 'endpoints' };
}

function namedLogin(name: string, flags: Flags, facts: Facts): Choice {
  const [{ saved, current }, { projects }] = [facts.logins(), facts.place];
  const selected = current.filter((it) => projects.some((each) => isOwn(each, it)));
  const named = [...saved, ...selected].filter((login) => login.name === name);
  if (named.length === 0) return { kind: 'unknown profile' };
  const atUrl = named.filter(({ profile }) => hasEndpoint(profile, flags.endpoints ?? []));
  const logins = atUrl.length > 0 ? narrow(atUrl, (it) => isFor(it, flags.cluster)) : named;
  const candidates = candidatesOf(logins, facts);
  if (candidates.usable.length > 0) return agreed(candidates, flags);
  // Many projects have a `prod`. Only its URL, or a name such as `blog-prod`, leads to another's.
  const namesWorker = ({ project }: Login) =>
    `-${name}-`.includes(`-${project?.worker}-`) && project?.worker !== projects[0]?.worker;
  const isNamed = atUrl.length > 0 || named.every(namesWorker);
  return agreed({ usable: isNamed ? logins : [], rivals: [...logins] }, flags);
}

/** The nearest project that has one of these logins, or may be a copy of one that has. */
function nearestWith(logins: readonly Login[], { projects }: Place) {
  return projects.find((each) =>
    logins.some((it) => isOwn(each, it) || (it.project?.worker && mayBeOf(each, it))),
  );
}

function candidatesOf(logins: readonly Login[], { place, logins: all }: Facts): Candidates {
  const here = nearestWith(logins, place);
  const own = logins.filter((it) => here && isOwn(here, it));
  if (here && own.length > 0) {
    // Earlier releases recorded no folder, so only its cluster shows where a login was typed.
    const known = all().saved.filter((it) => isOwn(here, it));
    const mayBeTypedHere = ({ project, repository, profile }: Login) =>
      !project && repository === undefined && known.some((it) => isSameTarget(it.profile, profile));
    const isRival = (it: Login, mine: Login) =>
      it.order > mine.order && (competes(it, mine, here, place) || mayBeTypedHere(it));
    return { usable: own, rivals: logins.filter((it) => own.every((mine) => isRival(it, mine))) };
  }
  const usable = logins.filter((it) => isTied(place, it));
  const areCommon = usable.every(({ project }) => !project);
  const isRival = (it: Login) => isNear(place, it) || (areCommon && mayBeBound(place, it));
  if (usable.length > 0) return { usable, rivals: logins.filter(isRival) };
  const home = place.projects.at(-1);
  if (home === undefined) return { usable: logins, rivals: [] };
  // A Worker without members may use any cluster, so etcd's default would be a guess too.
  const mayBeMeant = (it: Login) =>
    !home.hasMembers || mayBeAppOf(home, it) || place.projects.some((each) => mayBeOf(each, it));
  // Another store's login shows that the cluster of an app is not this store's.
  const ofStores = all().saved.filter(
    (it) => it.project?.hasMembers && !isOwn(home, it) && !hasReplaced(home, it, place),
  );
  const isOfStore = ({ profile }: Login) =>
    ofStores.some((it) => hasEndpoint(it.profile, profile.endpoints));
  const free = logins.filter((it) => !home.hasMembers || !isOfStore(it));
  return { usable: ofBoundWorkers(home, free, place), rivals: logins.filter(mayBeMeant) };
}

/** The last login of this repository or folder if it is common, although another may be current. */
function lastTypedIn({ repository, folder }: Place, { saved, current }: Logins): Login[] {
  const isHere = (it: Login) => (repository ? it.repository === repository : it.typedIn === folder);
  const typed = [...saved, ...current].filter(isHere);
  return typed.filter((it) => !it.project && typed.every(({ order }) => order <= it.order));
}

/** Whether a Worker with members has only a common login whose cluster is another project's. */
function areForeign(usable: readonly Login[], { place, logins }: Facts): boolean {
  const home = place.projects.at(-1);
  if (!home?.hasMembers || usable.some(({ project }) => project)) return false;
  const urls = usable.flatMap(({ profile }) => profile.endpoints);
  const owners = logins().saved.filter((it) => it.project && hasEndpoint(it.profile, urls));
  const mayBeOriginal = (it: Login) => mayBeOf(home, it) && nameOf(it.project) === home.worker;
  if (owners.some((it) => isTied(place, it) || mayBeOriginal(it))) return false;
  return !owners.every((it) => mayBeAppOf(home, it));
}

/** The `dev` that a folder would pass with logins that are not its own. */
function devOfLenders(usable: readonly Login[], { place, devs }: Facts) {
  const nearest = nearestWith(usable, place);
  if (nearest && usable.some((it) => isOwn(nearest, it))) return undefined;
  return devs(usable.flatMap(({ project }) => project?.folder ?? [])).find(({ folder }) => {
    if (contains(folder, place.folder) && !place.projects.at(-1)?.hasMembers) return true;
    const there = place.projectIn(folder);
    const isHere = there?.repository === place.repository;
    return there && usable.some((it) => isOwn(there, it) || (isHere && isClone(there, it, place)));
  });
}

/** A usable login if all candidates name one cluster, which `--cluster` may choose. */
function agreed({ usable, rivals }: Candidates, { cluster }: Flags): Choice {
  const [login, ...spares] = byFewestRights(narrow(usable, (it) => isFor(it, cluster)));
  const choices = [...usable, ...rivals];
  const targetOf = ({ profile }: Login) => ({ ...profile, cluster: cluster ?? profile.cluster });
  const isAgreed = login && choices.every((it) => isSameTarget(targetOf(it), targetOf(login)));
  return isAgreed ? { kind: 'login', login, spares } : { kind: 'refusal', choices };
}

/** Only the cluster knows the rights of two users, so the first stays, with its latest password. */
function byFewestRights(logins: readonly Login[]): Login[] {
  const whoIs = ({ profile: { user, token } }: Login) => user ?? (token && userOf(token));
  const readers = narrow(logins, ({ profile }) => profile.read_only);
  const users = narrow(narrow(readers, whoIs), ({ profile: { user = 'root' } }) => user !== 'root');
  const [first, ...later] = users.toSorted((a, b) => a.order - b.order);
  const best = first && (later.findLast((it) => whoIs(it) === whoIs(first)) ?? first);
  return best ? [best, ...byFewestRights(logins.filter((it) => it !== best))] : [];
}

const isFor = (it: Login, cluster?: string) => (it.profile.cluster ?? DEFAULT_CLUSTER) === cluster;

/** Those that meet the condition, or all if none does. */
const narrow = (logins: readonly Login[], is: (login: Login) => unknown) =>
  logins.some(is) ? logins.filter(is) : logins;
