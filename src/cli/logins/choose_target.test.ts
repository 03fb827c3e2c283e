import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { must } from '../../shared/lib/assert.ts';
import type { RunningDev } from '../dev_server.ts';
import { type Choice, chooseTarget, type Flags, type Place } from './choose_target.ts';
import {
  fileOf,
  loginsIn,
  merged,
  type ProfilesFile,
  withLogin,
  withoutLogin,
} from './profiles.ts';
import type { Project } from './project.ts';

type Worker = Omit<Project, 'folder' | 'repository'>;
const embedding = (worker: string, more = {}): Worker => ({ worker, hasMembers: true, ...more });
const app = (worker: string): Worker => ({ worker, hasMembers: false });

const REPOSITORIES = ['/repo', '/moved', '/last', '/shop', '/blog', '/twin'];
const WORKERS: Readonly<Record<string, Worker>> = {
  '/shop': embedding('shop'),
  '/shop/mailer': app('mailer'),
  '/blog': embedding('blog', { account: 'ours', firstCommit: 'a', inode: 1 }),
  '/repo/apps/store': embedding('store', { firstCommit: 'r' }),
  '/repo/apps/billing': embedding('billing'),
  '/repo/apps/web': { ...app('web'), firstCommit: 'r' },
  '/me/code/apps/wiki': embedding('wiki'),
  '/clone': embedding('blog', { firstCommit: 'a', inode: 2 }),
  '/twin': embedding('blog', { firstCommit: 'a' }),
  '/worktree': embedding('blog'),
  '/namesake': embedding('blog', { firstCommit: 'b' }),
  '/customer': embedding('blog', { account: 'theirs' }),
};

/** A machine in memory. The URL of a deployment is its name. */
class Machine {
  readonly #workers = new Map(Object.entries(WORKERS));
  readonly #devs: RunningDev[] = [];
  #shared: ProfilesFile = {};
  #copy: ProfilesFile = {};

  readonly #projectIn = (folder: string): Project | null => {
    const worker = this.#workers.get(folder);
    return worker ? { folder, repository: repositoryOf(folder), ...worker } : null;
  };

  #place(folder: string): Place {
    const projects: Project[] = [];
    for (let at = folder; at !== '/' && !projects.at(-1)?.hasMembers; at = dirname(at)) {
      projects.push(...[this.#projectIn(at)].flatMap((project) => project ?? []));
    }
    return { folder, repository: repositoryOf(folder), isHome: folder === '/me', projects };
  }

  choose(folder: string, flags: Flags = {}): Choice {
    const logins = () => loginsIn(merged(this.#shared, this.#copy), this.#projectIn);
    return chooseTarget(flags, { place: this.#place(folder), logins, devs: this.#devs });
  }

  /** Such as `login FOLDER URL [NAME]`, or that with a release for the first word. */
  do(step: string): void {
    const [verb = '', folder = '', word = '', name = 'prod'] = step.split(' ');
    const place = this.#place(folder);
    const scopes = merged(this.#shared, this.#copy);
    const save = (next: typeof scopes) => {
      this.#shared = this.#copy = JSON.parse(JSON.stringify(fileOf(next)));
    };
    const named = () => {
      const choice = this.choose(folder, { profile: word });
      return must(choice.kind === 'login' && !choice.doubt ? choice.login : null, 'one login');
    };
    const profile = { endpoints: [word] };
    const steps: Record<string, () => unknown> = {
      login: () => save(withLogin(scopes, place, name, profile, this.#projectIn)),
      switch: () => save(withLogin(scopes, place, word, named().profile, this.#projectIn)),
      logout: () => save(withoutLogin(scopes, named(), this.#projectIn)),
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
        this.#workers.set(word, must(this.#workers.get(folder), 'a project'));
        this.#workers.delete(folder);
      },
      rename: () => this.#workers.set(folder, embedding(word)),
      dev: () => this.#devs.push({ folder, server: word ? { url: word, token: '' } : null }),
    };
    must(steps[verb], 'a step')();
  }
}

function repositoryOf(folder: string): string | null {
  return REPOSITORIES.find((each) => `${folder}/`.startsWith(`${each}/`)) ?? null;
}

function textOf(choice: Choice): string {
  if (choice.kind === 'endpoints' || choice.kind === 'unknown profile') return choice.kind;
  if (choice.kind === 'dev') return choice.dev ? (choice.dev.server?.url ?? 'starting') : 'no dev';
  const choices = choice.doubt?.choices.map(({ profile }) => profile.endpoints).sort();
  if (choice.kind === 'refusal') return `refuses: ${choice.dev ? 'dev,' : ''}${choices}`;
  return choices
    ? `reads ${choice.login.profile.endpoints}: ${choices}`
    : `${choice.login.profile.endpoints}`;
}

const [PROD, REMOTE, LOCAL] = [{ profile: 'prod' }, { isRemote: true }, { isLocal: true }];
const [STORE, BILLING, WEB] = ['/repo/apps/store', '/repo/apps/billing', '/repo/apps/web'];
const WIKI = '/me/code/apps/wiki';

/** What has happened, the folder of the command, its target, and its flags. */
type Case = readonly [steps: string, folder: string, target: string, flags?: Flags];

const CASES: Readonly<Record<string, readonly Case[]>> = {
  'no login': [
    ['', '/shop', 'endpoints'],
    ['', '/shop', 'unknown profile', PROD],
    ['login /blog blog', '/shop', 'endpoints'],
    ['login /shop shop, logout /shop prod', '/shop', 'endpoints'],
  ],
  'two projects': [
    ['login /shop shop, login /blog blog', '/shop/src', 'shop'],
    ['0.5.0 /shop shop, 0.5.0 /blog blog', '/shop', 'shop', PROD],
    ['0.4.0 /shop shop, login /blog blog', '/shop', 'shop'],
    ['login /shop shop, login /home other', '/shop', 'shop'],
    ['login /blog blog', '/shop', 'reads blog: blog', PROD],
    ['login /blog blog blog-prod', '/shop', 'blog', { profile: 'blog-prod' }],
    ['login /blog blog, login /home blog other', '/shop', 'reads blog: blog'],
    ['login /shop shop, login /blog blog', '/shop', 'blog', { ...PROD, endpoints: ['blog'] }],
    ['login /shop shop', '/shop', 'shop', { ...PROD, endpoints: ['tunnel'] }],
    ['login /shop shop', '/shop', 'endpoints', { endpoints: ['shop'] }],
  ],
  'a folder without a project': [
    ['0.4.0 /shop shop, 0.4.0 /blog blog', '/home', 'blog'],
    ['login /shop shop', '/home', 'shop'],
    ['0.4.0 /shop shop, login /shop shop', '/home', 'shop'],
    ['login /shop shop, login /home other', '/home', 'other'],
    ['login /shop shop, 0.4.0 /home other', '/home', 'other'],
    ['login /shop shop, 0.5.0 /home other', '/home', 'other'],
    ['0.4.0 /home other, login /shop shop, 0.4.0 /home other', '/home', 'other'],
    ['login /shop shop, login /blog blog', '/home', 'reads blog: blog,shop'],
    ['login /shop shop, login /blog blog', '/home', 'reads blog: blog,shop', PROD],
    ['0.5.0 /shop shop, 0.5.0 /blog blog', '/home', 'refuses: blog,shop'],
    ['0.5.0 /shop shop, 0.5.0 /home other', '/home', 'other'],
    ['0.4.0 /home other, 0.5.0 /shop shop', '/home', 'other', PROD],
    ['0.4.0 /home other, 0.5.0 /clone blog', '/home', 'reads other: blog,other'],
    ['login /home other, 0.5.0 /shop shop', '/home', 'reads other: other,shop'],
    ['login /home other, login /shop shop', '/home', 'reads other: other,shop'],
    ['login /home other, login /shop shop, login /home other', '/home', 'other'],
    ['login /shop shop live, login /blog blog, switch /home live', '/home', 'shop'],
    ['login /shop shop live, login /blog blog', '/home', 'shop', { profile: 'live' }],
  ],
  'a monorepo': [
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, '/repo', 'reads test: prod,test'],
    [`0.4.0 ${STORE} prod, 0.5.0 ${STORE} test test`, '/repo', 'reads prod: prod,test'],
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, '/repo', 'test', { profile: 'test' }],
    [`login ${STORE} prod, login ${STORE} test test`, '/repo', 'test'],
    [`login /blog blog, login ${STORE} store`, '/repo/scripts', 'store'],
    [`login ${STORE} store, login /blog blog`, '/repo', 'reads store: blog,store'],
    [`login ${BILLING} billing, login ${STORE} store`, '/repo', 'reads store: billing,store'],
    [`login ${BILLING} billing, login ${STORE} store`, BILLING, 'billing'],
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, BILLING, 'reads test: prod,test'],
    ['login /repo test', STORE, 'test'],
    [`login ${STORE} prod, login /repo test test`, STORE, 'reads test: prod,test'],
    [`login ${STORE} prod, login /repo test test`, STORE, 'prod', PROD],
    [`login ${STORE} prod, login /repo test test, switch ${STORE} prod`, STORE, 'prod'],
    [`login /repo test test, login ${STORE} prod`, STORE, 'prod'],
  ],
  'a project without git': [
    [`login ${WIKI} wiki, login /me other`, WIKI, 'wiki'],
    [`login ${WIKI} wiki, login /me/notes other`, WIKI, 'wiki'],
    [`0.5.0 ${WIKI} wiki, login /notes other`, WIKI, 'wiki'],
    [`login ${WIKI} wiki, login /me/code test test`, WIKI, 'reads test: test,wiki'],
    [`login /me/code test test, login ${WIKI} wiki`, WIKI, 'wiki'],
    [`login ${WIKI} wiki, login /me/code test, move ${WIKI} /a`, '/a', 'reads test: test,wiki'],
  ],
  'a Worker without members': [
    [`login ${STORE} store`, WEB, 'store'],
    [`0.5.0 ${STORE} store`, WEB, 'store', PROD],
    [`login /blog blog, login ${STORE} store`, WEB, 'store', PROD],
    [`0.4.0 ${STORE} prod, login ${STORE} test test`, WEB, 'reads test: prod,test'],
    [`login ${WEB} other, login /shop shop`, WEB, 'other'],
    [`login ${STORE} prod, login ${WEB} test test`, STORE, 'reads test: prod,test'],
    [`login ${WEB} prod, login ${STORE} test test`, WEB, 'reads test: prod,test'],
    [`login ${WEB} store`, STORE, 'store'],
    [`0.4.0 ${STORE} prod, login ${WEB} test test`, STORE, 'reads test: prod,test'],
    [`0.4.0 /shop shop, login ${WEB} other`, '/shop', 'shop'],
    ['login /shop shop, login /blog blog', '/shop/mailer', 'shop'],
    ['login /shop shop, login /shop/mailer other', '/shop/mailer', 'other'],
  ],
  'a clone or a moved project': [
    ['0.4.0 /shop shop, login /blog blog', '/clone', 'blog'],
    ['0.4.0 /shop shop, login /blog blog', '/worktree', 'blog', PROD],
    ['0.4.0 /shop shop, 0.5.0 /blog blog', '/clone', 'blog'],
    ['0.4.0 /shop shop, login /blog blog, move /blog /new', '/new', 'blog'],
    ['0.4.0 /shop shop, 0.5.0 /blog blog, move /blog /new', '/new', 'blog'],
    ['0.5.0 /clone blog, move /clone /new', '/new', 'reads blog: blog'],
    ['0.4.0 /shop shop, 0.5.0 /clone blog, move /clone /new', '/new', 'reads shop: blog,shop'],
    ['0.4.0 /shop shop, login /blog blog, move /blog /new', '/shop', 'shop'],
    ['login /blog blog, move /blog /new, login /new test test, move /new /blog', '/blog', 'test'],
    ['login /blog blog, move /blog /new, login /new test test', '/new', 'blog', PROD],
    ['login /blog blog, login /shop shop, move /blog /new, move /shop /blog', '/blog', 'shop'],
    [
      `login ${STORE} prod, login /repo test, move ${STORE} /moved/a`,
      '/moved/a',
      'reads test: prod,test',
    ],
    [`login ${WEB} store, move ${WEB} /moved/b, move ${STORE} /moved/a`, '/moved/a', 'store'],
    [
      'login /blog blog, move /blog /a, 0.5.0 /a test test, move /a /b',
      '/b',
      'reads test: blog,test',
    ],
    [`0.4.0 /repo store, login ${WEB} store`, '/blog', 'reads store: store'],
    [`0.4.0 /repo store, login ${WEB} store`, STORE, 'store'],
    ['login /blog blog, move /blog /new, login /clone test test', '/new', 'reads test: blog,test'],
    ['0.5.0 /blog blog, move /blog /new, login /clone test test', '/new', 'reads test: blog,test'],
    ['login /blog blog, move /blog /new, login /new test test', '/twin', 'test'],
    [
      'login /repo/apps/store prod, move /repo/apps/store /moved/a, login /moved test, move /moved/a /last/a',
      '/last/a',
      'reads test: prod,test',
    ],
    [
      '0.5.0 /repo/apps/store prod, login /repo test, move /repo/apps/store /moved/a',
      '/moved/a',
      'reads test: prod,test',
    ],
    [
      '0.5.0 /repo/apps/store prod, move /repo/apps/store /moved/a, 0.5.0 /moved test',
      '/moved/a',
      'reads test: prod,test',
    ],
    [
      '0.5.0 /repo/apps/store prod, 0.5.0 /repo/apps/web test, move /repo/apps/store /moved/a, move /repo/apps/web /moved/b',
      '/moved/a',
      'refuses: prod,test',
    ],
    [
      'login /repo store, switch /repo/apps/web prod, login /blog blog',
      '/repo/apps/web',
      'store',
      { profile: 'prod' },
    ],
    [
      'login /blog blog, move /blog /new, login /clone blog, login /clone test test',
      '/new',
      'reads test: blog,test',
    ],
    ['0.5.0 /blog blog, move /blog /a, 0.5.0 /a test, move /a /b', '/clone', 'refuses: blog,test'],
    [
      '0.5.0 /blog old, move /blog /new, login /new blog, logout /new prod',
      '/new',
      'reads old: old',
    ],
    [
      '0.5.0 /blog old, move /blog /new, login /new blog, move /new /blog',
      '/blog',
      'reads old: old',
    ],
    ['login /blog blog, 0.5.0 /shop shop, move /shop /a', '/twin', 'reads blog: blog,shop'],
    ['0.5.0 /blog blog, 0.5.0 /home blog, 0.5.0 /shop shop, move /shop /a', '/twin', 'blog'],
    [
      'login /repo/apps/store prod, move /repo/apps/store /repo/store, login /last test',
      '/repo/store',
      'prod',
    ],
    ['login /home a, switch /blog prod, login /clone test', '/blog', 'a', { profile: 'prod' }],
    ['login /blog blog, rename /blog news', '/blog', 'blog'],
    ['login /blog blog, login /clone test test', '/blog', 'blog'],
    ['login /blog blog, login /clone test test', '/worktree', 'reads test: blog,test'],
    ['login /blog blog, login /blog test test, switch /clone prod', '/clone', 'blog'],
    ['login /blog blog, login /clone blog, logout /clone prod', '/clone', 'endpoints'],
    ['login /blog blog, login /home test test', '/twin', 'reads test: blog,test'],
    ['login /blog blog, login /home test test', '/twin', 'blog', PROD],
    ['login /home test test, login /blog blog', '/twin', 'blog'],
    ['login /blog blog, login /home test test, switch /twin prod', '/twin', 'blog'],
    ['login /blog blog, login /home test test, move /blog /moved', '/moved', 'blog'],
    ['login /blog blog', '/namesake', 'reads blog: blog'],
    ['0.4.0 /shop shop, login /blog blog', '/customer', 'reads shop: blog,shop'],
  ],
  'a later login of an earlier release': [
    ['login /blog blog, 0.4.0 /shop shop', '/blog', 'blog'],
    ['login /blog blog, 0.4.0 /shop shop', '/shop', 'shop'],
    ['login /blog blog, 0.4.0 /shop shop, 0.5.0 /shop shop', '/clone', 'blog'],
    ['login /blog blog, 0.5.0 /blog test test', '/blog', 'test'],
    ['0.4.0 /shop shop, switch /shop prod, 0.4.0 /blog blog', '/shop', 'shop'],
    [
      'login /blog test test, login /blog blog, 0.4.0 /blog test test',
      '/blog',
      'reads test: blog,test',
    ],
  ],
  dev: [
    ['login /shop shop, dev /shop local', '/shop/src', 'local'],
    ['login /shop shop, dev /shop', '/shop', 'starting'],
    ['login /shop shop, dev /shop, dev /shop local', '/shop', 'local'],
    ['login /shop shop, dev /shop local', '/shop', 'shop', REMOTE],
    ['login /shop shop, dev /shop local', '/shop', 'shop', PROD],
    ['login /shop shop, dev /shop local', '/shop', 'local', { endpoints: ['local'] }],
    ['login /shop shop, dev /shop local', '/shop', 'endpoints', { endpoints: ['shop'] }],
    ['login /shop shop, dev /blog local', '/shop', 'shop'],
    ['login /shop shop, dev /blog local', '/shop', 'no dev', LOCAL],
    ['login /shop shop, dev /shop local', '/shop/mailer', 'local'],
    ['login /shop/mailer other, dev /shop local', '/shop/mailer', 'other'],
    ['login /shop/mailer other, dev /shop local', '/shop/mailer', 'local', LOCAL],
    ['login /shop shop, dev /shop local', '/home', 'shop'],
    ['login /blog blog, dev /blog local', '/clone', 'refuses: dev,blog'],
    ['login /blog blog, dev /blog local', '/clone', 'blog', REMOTE],
    [`login ${STORE} store, dev ${STORE} local`, WEB, 'refuses: dev,store'],
    ['login /home other, dev /home local', '/home', 'local'],
    ['login /home other, dev /home local', '/home/src', 'refuses: dev,other'],
  ],
};

describe.each(Object.entries(CASES))('%s', (_, cases) => {
  it.each(cases.map((each) => [each]))('%j', ([steps, folder, target, flags]) => {
    const machine = new Machine();
    for (const step of steps.split(', ').filter(Boolean)) machine.do(step);
    expect(textOf(machine.choose(folder, flags))).toBe(target);
  });
});
