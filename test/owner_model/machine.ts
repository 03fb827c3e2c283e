import { dirname } from 'node:path';
import type { RunningDev } from '../../src/cli/dev_server.ts';
import { type Choice, chooseTarget, type Flags } from '../../src/cli/logins/choose_target.ts';
import { afterLogout, confinedIn, withConfined, withPlain } from '../../src/cli/logins/confined.ts';
import type { ConfinedLogin, Logins, Profile, SavedHere } from '../../src/cli/logins/login.ts';
import {
  fileOf,
  loginsIn,
  merged,
  type ProfilesFile,
  type Saved,
} from '../../src/cli/logins/profiles.ts';
import type { Place, Project } from '../../src/cli/logins/project.ts';
import { must } from '../../src/shared/lib/assert.ts';

/** A folder with a Worker, or the root of a repository with this first commit, or both. */
export type Folder = Partial<Omit<Project, 'folder' | 'repository'>>;
export const store = (worker: string, more: Folder = {}) => ({ worker, hasMembers: true, ...more });
export const app = (worker: string, ...services: string[]): Folder => ({ worker, services });

/** An owner's folders and logins in memory. The URL of a deployment is its name. */
export class Machine {
  #folders: Map<string, Folder>;
  readonly #devs: RunningDev[] = [];
  #shared: ProfilesFile = {};
  #copy: ProfilesFile = {};
  #here: readonly SavedHere[] = [];
  #confined: ConfinedLogin[] | undefined;
  #logins: Logins | undefined;
  readonly #places = new Map<string, Place>();

  constructor(folders: Readonly<Record<string, Folder>>) {
    const all = Object.entries(folders);
    this.#folders = new Map(all.map(([at, it], i) => [at, { inode: i, createdMs: i + 1, ...it }]));
  }

  readonly #projectIn = (folder: string): Project | null =>
    this.#place(folder).projects.find((each) => each.folder === folder) ?? null;

  readonly #readers = {
    projectIn: this.#projectIn,
    markOf: (folder: string) => this.#folders.get(folder) ?? null,
    workersBeside: (folder: string) =>
      [...this.#folders.keys()]
        .flatMap((each) => this.#projectIn(each) ?? [])
        .filter(({ repository }) => repository && repository === this.#place(folder).repository),
  };

  #place(folder: string): Place {
    if (folder === '/') return { folder, repository: null, projects: [], ...this.#readers };
    const known = this.#places.get(folder);
    if (known) return known;
    const [above, own = {}] = [this.#place(dirname(folder)), this.#folders.get(folder)];
    const repository = own.firstCommit ? folder : above.repository;
    const where = { folder, repository, firstCommit: own.firstCommit ?? above.firstCommit };
    const projects = own.worker ? [{ hasMembers: false, ...own, ...where }] : [];
    const around = own.hasMembers ? [] : above.projects;
    const isHome = folder === '/me';
    const place = { ...where, isHome, projects: [...projects, ...around], ...this.#readers };
    this.#places.set(folder, place);
    return place;
  }

  choose(folder: string, flags: Flags = {}): Choice {
    const projectIn = this.#projectIn;
    const logins = () => (this.#logins ??= loginsIn(merged(this.#shared, this.#copy), projectIn));
    const devs = () => this.#devs;
    const place = this.#place(folder);
    const confined = () => (this.#confined ??= confinedIn(this.#here, place));
    return chooseTarget(flags, { place, logins, confined, devs });
  }

  /** Such as `login FOLDER URL [NAME]`, or that with `here` or a release for the first word. */
  do(step: string, more: Partial<Profile> = {}): void {
    const [verb = '', folder = '', word = '', name = 'prod'] = step.split(' ');
    const place = this.#place(folder);
    const scopes = merged(this.#shared, this.#copy);
    const saved = { scopes, here: this.#here };
    const save = (next: Saved) => {
      this.#here = next.here;
      this.#shared = this.#copy = JSON.parse(JSON.stringify(fileOf(next.scopes)));
    };
    const named = () => {
      const choice = this.choose(folder, { profile: word });
      return must(choice.kind === 'login' ? choice.login : null, 'one login');
    };
    const profile = { endpoints: [word], ...more };
    const steps: Record<string, () => unknown> = {
      here: () => save(withConfined(saved, place, name, profile)),
      login: () => save(withPlain(saved, place, name, profile)),
      switch: () => save(withPlain(saved, place, word, named().profile)),
      logout: () => save(afterLogout(saved, named())),
      '0.4.0': () => {
        this.#shared = { current: name, profiles: { ...this.#shared.profiles, [name]: profile } };
      },
      '0.5.0': () => {
        const { current, profiles = {}, projects = {} } = this.#shared;
        const at = place.projects[0]?.folder;
        const others = at ? projects[at]?.profiles : profiles;
        const next = { current: name, profiles: { ...others, [name]: profile } };
        this.#shared = at
          ? { current, profiles, projects: { ...projects, [at]: next } }
          : { ...next, projects };
      },
      move: () => {
        this.#folders = new Map(
          [...this.#folders].map(([at, it]) => [moved(at, folder, word), it]),
        );
      },
      delete: () => this.#folders.delete(folder),
      rename: () => this.#folders.set(folder, { ...this.#folders.get(folder), worker: word }),
      dev: () => this.#devs.push({ folder, server: word ? { url: word, token: '' } : null }),
    };
    must(steps[verb], 'a step')();
    this.#logins = this.#confined = undefined;
    this.#places.clear();
  }
}

/** The path after a move of a folder, which may contain it. */
export function moved(path: string, from: string, to: string): string {
  return `${path}/`.startsWith(`${from}/`) ? to + path.slice(from.length) : path;
}

export function textOf(choice: Choice): string {
  if (choice.kind === 'login') return `${choice.login.profile.endpoints}`;
  if (choice.kind === 'dev') return choice.dev ? (choice.dev.server?.url ?? 'starting') : 'no dev';
  if (choice.kind !== 'refusal') return choice.kind;
  const choices = new Set(choice.choices.map(({ profile }) => `${profile.endpoints}`));
  return `refuses: ${choice.dev ? 'dev,' : ''}${[...choices].sort()}`;
}
